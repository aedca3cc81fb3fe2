# The client watches `k` in the databases ${first} and ${second}, and another one flushes ${flushed}.
other> SELECT ${flushed}
other> SET k 1
> SELECT ${first}
> WATCH k
> SELECT ${second}
> WATCH k
other> FLUSHDB
> MULTI => +OK
> GET k
> EXEC => ${@reply}
