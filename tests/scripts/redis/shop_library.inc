# Defines the library `shop` as ${library}. Its function `add` adds ${step}.
set library
    | #!lua name=shop
    | local step = ${step}
    | local function call(keys, args) return redis.call(unpack(args)) end
    | redis.register_function('add', function(keys) return redis.call('incrby', keys[1], step) end)
    | redis.register_function('call', call)
    | redis.register_function{function_name = 'read', callback = call, flags = {'no-writes'}}
    | redis.register_function('endless', function() while true do end end)
