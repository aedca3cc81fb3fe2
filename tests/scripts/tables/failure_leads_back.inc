$ outboard ${@upgrade}
$ outboard call ADD PAID 1
# An error of the old engine is no answer.
include failures_stay.inc option=NEW-OPTION
$ outboard call ${command}
wait $ outboard engine status -o json
    json .change.ended not nil
