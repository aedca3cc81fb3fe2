> PLACE work 1 2 3
set reason '("work" in database 3) would be unreadable in encoding 2'
$ outboard engine rollback --dry-run => exit 7 ${reason}
$ outboard engine rollback --allow-loss type:point-one => exit 7 ${reason}
$ outboard engine status => ...${reason}...
