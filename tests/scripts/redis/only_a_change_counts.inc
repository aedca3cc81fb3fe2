# ${idle} leaves the key ${same} as it is, and ${change} writes the key ${changed}.
watcher> WATCH ${same} => +OK
writer> ${@idle}
watcher> MULTI
watcher> DIGEST a:none
watcher> EXEC => [nil]
watcher> WATCH ${changed} => +OK
writer> ${@change}
watcher> MULTI
watcher> DIGEST a:none
watcher> EXEC => nil
cache< push[invalidate [${changed}]]
