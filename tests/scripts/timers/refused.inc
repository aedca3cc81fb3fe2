write input
| {"$type":"timer","at_ms":4102444800000,"command":["NOTE","a"]}
| {"$type":"timer","at_ms":4102444800000,"command":${timer}}
| {"key":"k","value":"v"}
$ outboard import - < input => exit 2 "nothing was imported: line 2" ${why} "--timers runnable"
