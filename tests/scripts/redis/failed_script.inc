> MULTI => +OK
> SET a 1
> EVAL ${script} 0
> EXEC => -EXECABORT
> GET a => nil
