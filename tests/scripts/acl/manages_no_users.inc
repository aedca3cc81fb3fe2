connect to n1 as ${user} p
> ACL SETUSER ${user} +acl|setuser => -"...only the rule +acl|setuser allows it..."
> ACL DELUSER all => -NOPERM
> ACL USERS => [_ _ _ _]
