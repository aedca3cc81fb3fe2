# The user gains a right while ${command} is queued, and then loses the one that the command needs.
boss> ACL SETUSER app reset on >p ~a:* &news +@all => +OK
connect to n1 as app p
> MULTI => +OK
> ${@command} => +QUEUED
boss> ACL SETUSER app ~b:* => +OK
> EXEC => [_]
> MULTI => +OK
> ${@command} => +QUEUED
boss> ACL SETUSER app resetkeys resetchannels -config => +OK
> EXEC => -...
