-- Each line is the code of a library. It is loaded and listed, and its function `f` is called once.

-- Registration.
redis.register_function('f', function(keys, args) return {keys, args} end)
redis.register_function('F', function(...) return select('#', ...) end)
redis.register_function(12, function() end) redis.register_function('f', function() end)
return redis.register_function{function_name = 'f', callback = function() return 1 end, description = 'one'}
redis.register_function{FUNCTION_NAME = 'f', Callback = function() return 1 end, description = 5, flags = {}}
redis.register_function{function_name = 'f', callback = function() return redis.call('set', 'k', 1) end, flags = {'NO-WRITES'}}
redis.register_function{function_name = 'f', callback = function() end, flags = {'allow-cross-slot-keys', 'no-cluster', 'allow-stale', 'allow-oom', 'no-writes'}}
redis.register_function('f', redis.log)
local a = 1
redis.register_function()
redis.register_function('f')
redis.register_function('f', function() end, 'more')
redis.register_function({}, function() end)
redis.register_function('f', 'g')
redis.register_function('', function() end)
redis.register_function('a\0b', function() end)
redis.register_function('f', function() end) redis.register_function('f', function() end)
redis.register_function{function_name = 'f'}
redis.register_function{callback = function() end}
redis.register_function{function_name = {}, callback = function() end}
redis.register_function{function_name = 'f', callback = 1}
redis.register_function{function_name = 'f', callback = function() end, description = {}}
redis.register_function{function_name = 'f', callback = function() end, flags = 'no-writes'}
redis.register_function{function_name = 'f', callback = function() end, flags = {'fast'}}
redis.register_function{function_name = 'f', callback = function() end, flags = {true}}
redis.register_function{function_name = 'f', callback = function() end, other = 1}
redis.register_function{'f', function() end}
redis.register_function{[true] = 1}
redis.register_function('f', function() return + end)

-- What the code can use while it is loaded.
redis.log(redis.LOG_DEBUG, redis.REDIS_VERSION_NUM) redis.register_function('f', function() end)
redis.log(7, 'x')
redis.call('ping')
redis.setresp(3)
redis.sha1hex('')
local a = redis[{}]
redis.other = 1
a = 1
math.random()
string.rep('x', 2)
setmetatable({}, {})
error('no')
pairs({})
local a = _G
local a = 1 + {}

-- What a function can use.
redis.register_function('f', function() return KEYS end)
redis.register_function('f', function() a = 1 end)
redis.register_function('f', function() redis.call = 1 end)
redis.register_function('f', function() return {type(redis.replicate_commands), type(redis.breakpoint), type(redis.debug), type(redis.set_repl)} end)
redis.register_function('f', function() redis.register_function('g', function() end) end)
redis.register_function('f', function() error('no') end)
redis.register_function('F', function() error({err = 'MINE no'}) end)
redis.register_function('f', function() return redis.call('fcall', 'f', 0) end)
redis.register_function('f', function() return redis.call('function', 'flush') end)
redis.register_function('f', function() return redis.call('eval', 'return 1', 0) end)
redis.register_function('f', function() return cjson.encode({math.floor(1.5), bit.bor(1, 2), loadstring('return 4')()}) end)
redis.register_function('f', function(keys) redis.setresp(3) redis.call('hset', keys[1], 'a', 1) return redis.call('hgetall', keys[1]) end)

-- What a function gets from the code of its library.
local redis = redis redis.register_function('f', function() return redis.call('ping') end)
local api = redis redis.register_function('f', function() api.register_function('g', function() end) end)
local api, log = redis, redis.log redis.register_function('f', function() log(0, 'x') return api.LOG_WARNING end)
local n, text, truth, nothing = -0.5, ('ab'):rep(3), false redis.register_function('f', function() return {tostring(n), text, tostring(truth), type(nothing)} end)
local n = 0 local function add() n = n + 1 end add() redis.register_function('f', function() add() return n end) add()
local function even(n) return n == 0 or not even(n - 1) end redis.register_function('f', function() return even(10) end)
local function adder(n) return function(m) return n + m end end local a, b = adder(1), adder(2) redis.register_function('f', function() return {a(1), b(1), adder(5)(1)} end)
local all = {} for i = 1, 3 do all[i] = function() return i end end redis.register_function('f', function() return {all[1](), all[3]()} end)
local t = {} t.self, t.list = t, {t, {t}} redis.register_function('f', function() return t.self == t and t.list[2][1] == t end)
local t = {z = 1, y = 2, x = 3, [7] = 4, [2.5] = 5, [true] = 6, w = 7} t.y = nil redis.register_function('f', function() t.new = 8 local seen = {} for _, v in pairs(t) do seen[#seen + 1] = v end return seen end)
local t = {1, 2, nil, 4} t[6] = 6 redis.register_function('f', function() return #t end)
local a, b = {}, function() end local t = {[a] = 'a', [b] = 'b', [{}] = a, 1, x = b} t[{}] = nil redis.register_function('f', function() return {t[a], t[b], t[t.x], t[1]} end)
local upper = ('').upper redis.register_function('f', function() return {upper('a'), upper == string.upper} end)
local words = ('a b c'):gmatch('%a') words() redis.register_function('f', function() return {words(), words()} end)
local list for i = 1, 20000 do list = {list} end redis.register_function('f', function() local n, at = 0, list collectgarbage() while at do n, at = n + 1, at[1] end return n end)
redis.register_function('f', function() return 'kept' end) for i = 1, 3000 do local garbage = {('x'):rep(1000) .. i} end
