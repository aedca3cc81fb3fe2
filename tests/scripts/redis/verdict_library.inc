# The verdict is computed while the library is loaded, so it is part of the image.
include verdict.inc
set library
    | #!lua name=${name}
    | ${probe} local padding = ('x'):rep(${padding})
    | local function callback() return padding and verdict end
    | redis.register_function{function_name = '${name}', callback = callback, flags = {'no-writes'}}
> FUNCTION LOAD REPLACE ${library} => ${name}
