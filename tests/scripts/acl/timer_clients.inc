connect ana to ${node} as ana ana
connect app to ${node} as app app
connect root to ${node} as root root
wait root> AFTER => -"...wrong number..."
