# Checks all records of the cluster, and then empties it.
$ outboard scan --values => ${records}
> FLUSHALL
