# A newcomer leaves the element to a waiter.
> DEL q
include waiter.inc client=first node=n2 blocked=1 command="BLPOP q 0"
connect newcomer to n1
newcomer> RPUSH q d &
newcomer> BLPOP q 0.01 &
newcomer> RPUSH q e &
newcomer< _
newcomer< nil
newcomer< _
first< [q d]
