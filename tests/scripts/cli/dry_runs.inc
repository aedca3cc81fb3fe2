# The dry run of each kind of change.
include dry_run.inc line="leader transfer n2"
include dry_run.inc line="member demote n3"
include dry_run.inc line="member remove n3"
include dry_run.inc line="engine upgrade kv-basic"
include dry_run.inc line="member add n4=${free:n4} --out ${dir}/new"
