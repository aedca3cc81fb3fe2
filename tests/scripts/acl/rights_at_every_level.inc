app> EVAL "return redis.call(unpack(ARGV))" 0 SET a:1 1 => +OK
app> EVAL "return redis.call(unpack(ARGV))" 0 PUBLISH a:news x => :0
include denied.inc command="SET b:1 v"
include denied.inc command="INCR a:1"
include denied.inc command="PUBLISH news x"
