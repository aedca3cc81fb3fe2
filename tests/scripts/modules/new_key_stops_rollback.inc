> PLACE work 1 2 3
set reason 'values of point-one.z would be lost, such as 3 in the key "work" in database 3'
$ outboard engine rollback --strict --dry-run => exit 7 ${reason}
$ outboard engine rollback --strict => exit 7 ${reason}
$ outboard engine status => ...${reason}...
