# Fills the tables of a shop from `tests/engines/shop-versions`. SHOW then prints ${filled}.
$ outboard call ADD OPEN 70
$ outboard call ADD OPEN 5
$ outboard call ADD PAID 9
$ outboard call -- ADD DEBTS -42
set filled "OPEN 1:70,2:5; IDS 4; PAID 3:9; DEBTS -42"
