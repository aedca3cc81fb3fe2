# The connection ${client} cannot schedule a timer with ${command}, alone or in a transaction.
${client}> ${@command} => -"...NOPERM cannot schedule the timer..."
${client}> MULTI
${client}> ${@command}
${client}> EXEC => -"...NOPERM cannot schedule the timer..."
