# The connection `app` may not run ${command}, alone or in a script.
app> ${@command} => -NOPERM
app> EVAL "return redis.call(unpack(ARGV))" 0 ${@command} => -"...ACL failure..."
