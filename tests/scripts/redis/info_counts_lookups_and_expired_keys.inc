> CONFIG RESETSTAT
include key_stats.inc hits=0 misses=0
> INFO stats => "...\nexpired_keys:0\r\n..."

# Writes and iterations are no lookups.
> SET a 1
> INCR a
> SET gone x PXAT 1
> MSETNX a 1 b 2
> SCAN 0
> RANDOMKEY
> DEL none
include key_stats.inc hits=0 misses=0

> GET a
> GET gone
> MGET a none a
> GETEX a
> GETDEL none
> MULTI
> TTL a
> EXEC
wait > INFO stats => "...\nexpired_keys:1\r\n..."
include key_stats.inc hits=5 misses=3
