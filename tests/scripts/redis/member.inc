# Waits until ${node} lists ${first} and ${second} as the other Sentinels, and stores its ID as ${id-NODE}.
connect to ${node}
wait > SENTINEL SENTINELS any-name => unordered[ \
    {ip 127.0.0.1 port ${port:${redis:${first}}}} {ip 127.0.0.1 port ${port:${redis:${second}}}}]
> CLUSTER MYID => ${=id-${node}}
# Any node takes any slots.
> MSET a ${id-${node}} b 2 => +OK
> STRLEN a => :40
