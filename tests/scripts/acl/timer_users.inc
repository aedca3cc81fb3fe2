# Starts ${nodes} nodes with ${engine}. `ana` has key patterns, `app` has rules, and `root` no limits.
write users ""
user ana ana --keys a:* --keys [x]?
user app app --commands after,incr,@scripting
user root root
cluster ${nodes} --engine ${engine:${engine}} --redis-users ${dir}/users
settle
