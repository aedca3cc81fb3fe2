# The connection ${client} may not run ${command}, alone or in a transaction.
${client}> ${@command} => -NOPERM
${client}> MULTI => +OK
${client}> ${@command} => -NOPERM
${client}> EXEC => -EXECABORT
