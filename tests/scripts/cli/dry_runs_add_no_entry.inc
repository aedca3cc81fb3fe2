# The commit index is the same before and after the dry runs.
$ outboard status -o json
    json .commit :${=before}
include dry_runs.inc
$ outboard status -o json
    json .commit :${before}
