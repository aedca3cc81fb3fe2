# The dry run of ${line} succeeds for an admin, and is refused for a reader.
$ outboard ${@line} --dry-run -o json
    json .dry_run true
$ outboard -c ${dir}/reader.toml ${@line} --dry-run -o json
    exit 6
    error .code OB6003
