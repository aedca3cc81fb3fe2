$ outboard call ${@command} => exit 7
$ outboard get k => untouched
