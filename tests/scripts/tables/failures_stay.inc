# A read and a write panic in the new engine, and it keeps running.
$ outboard call PEEK ${@option} => exit 7 "ENGINE trapped"
$ outboard call POKE ${@option} => exit 7 "ENGINE trapped"
$ outboard engine status -o json
    json .change.ended nil
