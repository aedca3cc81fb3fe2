# ${eval} runs the command that follows it in a script.
app> ${@eval} SET k x => -"...ACL failure in script..."
app> ${@eval} mset k x => -"...ACL failure in script..."
app> ${@eval} DEED SIGN k => -"...ACL failure in script..."
app> ${@eval} STRLEN k => -"...ACL failure in script..."
app> ${@eval} PUBLISH news x => -"...ACL failure in script..."
app> ${@eval} SPUBLISH news x => -"...ACL failure in script..."
app> ${@eval} HOUSEKEEPING-RULES +@all SET c:k x => -"...not allowed from script..."
app> ${@eval} STAMP k => +OK
careful> ${@eval} SET c:k x => -"...ACL failure in script..."
careful> ${@eval} INCR k => -"...ACL failure in script..."
careful> ${@eval} INFO => -"...ACL failure in script..."
careful> ${@eval} STAMP c:k => +OK
root> ${@eval} SET other x => +OK
