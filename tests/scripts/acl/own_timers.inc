ana> AFTER a:t 0 TICK 0 => +OK
wait root> TICKS => :1
ana> AFTER a:t 0 LATER t 0 NOTE b:1 => +OK
include timer_fails.inc with="the timer LATER has failed: NOPERM"
