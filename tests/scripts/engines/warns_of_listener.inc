# The document and stderr have one warning for each of the two commands, and no further one of this kind.
$ outboard engine ${@line} -o json --timeout 120s
    json .warnings [... "${warning} RESET,..." ... "${warning} SUBSCRIBE,..." ...]
    stdout lacks ${warning}...${warning}...${warning}
    stderr has "${warning} RESET," "${warning} SUBSCRIBE,"
    stderr lacks ${warning}...${warning}...${warning}
