# The new connection ${client} to ${node} waits with ${command}. That node then has ${blocked} blocked clients.
connect ${client} probe to ${node}
${client}> ${@command} &
wait probe> INFO clients => "...\nblocked_clients:${blocked}\r\n..."
# The node sends this write after the request for a turn, so the leader has that too.
probe> DEL nothing
