$ outboard engine upgrade ${engine:shop:extension::noted} --trial 0s --strict
$ outboard call SWAPDB
$ outboard put side ${round}
$ outboard call ADD PAID ${round}
stop n1
start n1
settle
$ outboard engine rollback --strict
$ outboard get side => ${round}
