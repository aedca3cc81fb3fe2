# Waits until the format level of a new cluster has risen, and expects an empty trail.
wait $ outboard audit -o jsonl
$ outboard audit -o jsonl => ""
