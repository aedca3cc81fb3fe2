# Defines ${probe}, which sets `verdict` to "wrong" if a released engine compiles it, and else to "right".
set probe "local function f(a) a = nil return a end local verdict = f('wrong') or 'right'"
