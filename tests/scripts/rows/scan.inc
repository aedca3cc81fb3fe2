# Checks one field of each row that `table scan` prints.
$ outboard table scan ${@of} -o jsonl
    jsonl .*.row.${field} ${@is}
