# Starts an engine of `tests/engines/module-versions` with one key of a module's type.
cluster 1 --engine ${engine:module-versions:v111}
> SELECT 3
> PLACE home 1000 2 0 => +OK
