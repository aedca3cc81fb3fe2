-- Each paragraph is the body of a function, whose results or error are compared with Redis's.

-- Conversions of strings to numbers
return '0x1p4' + 0, '0x.8p1' * 1, -'0X1.8', ' 0xA ' - 1, '1e2' / 1, '5.' % 3, '.5' ^ 2, 'inf' + 0, '-Infinity' + 0

return 'nan' + 0, 'nan(1)' + 0, '+1' + '\t2\n', '\v3\f' + 0, '0x1p-1074' + 0, '1\0x' + 0, math.floor('0x1.8p1')

local all = {} for i = '0x1p1', '0x1p3', ' 0x2' do all[#all + 1] = i end return all

return tonumber('0x'), tonumber('1e'), tonumber('0x1p'), tonumber('nan('), tonumber('1 2'), tonumber('-'), tonumber('.')

for i = 1, 'x' do end

for i = {}, 1 do end

for i = 1, 2, nil do end

-- Conversions of numbers to strings
return 1e14 .. '', 1e14 - 1 .. '', 2^63 .. '', -2^53 .. '', 0.1 .. '', 1e-4 .. '', 99999999999999.5 .. '', 1 / 3 .. ''

return 123456789012345 .. '', 123456789012335 .. '', 0.00009999999999999999 .. '', -#'' .. '', 1e100 .. '', 2^-20 .. ''

return table.concat({1, -2, 2^40, 1.5}, 0), ('%d %d %.0f %.0f'):format(-7, 2^53, 2^60, -2.5),
    cjson.encode({2^47, -0.25})

math.randomseed(1)
local all = {}
for i = 1, 1000 do
    local any, tie = math.random() * ('1e' .. math.random(-6, 20)), math.random(1e4) * 2 ^ math.random(-8, 3)
    local format = '%.' .. i % 17 .. 'g'
    all[i] = table.concat({any, tie, format:format(any), format:format(tie), ('%.17g'):format(any .. '')}, ' ')
end
return table.concat(all, '\n')

-- Arithmetic
local a, b = 5.5, -2 return a % b, -a % b, a % 0, a % (1 / 0), a / 0, -(0 / 0) ~= 0 / 0, a ^ b, not a, not nil

local nan = struct.unpack('d', '\1\0\0\0\240\255\255\255') return type(nan), nan == nan, nan + 1, nan < 1, {nan}

return math.frexp(2^-1074), math.ldexp(1, -1074), math.ldexp(3, 1023), math.deg(1), math.rad(90), math.modf(-1 / 0)

return math.max(1, '3', 2), math.min(2), math.mod(7, -3), math.frexp(0), math.modf(-3)

-- The names in errors
local a return a + 1

local t = {} return 1 + t.x

local t = {} return t.x.y

local t = {} t.x.y = 1

local t = {} t:method()

local t, k = {}, 'x' t[k]()

local up return (function() return up.x end)()

local a, b = 'a', {} return a .. b .. a

local a return #a

local a = 'x' return -a

local a = 'x' a.b = 1

return {} < {}

return nil <= 1

local t = {} t[nil] = 1

local t = {} t[0 / 0] = 1

for k in 1 do end

return ('x'):rep({})

local t = {f = string.rep} return t:f()

return next({}, 'x')

return rawset({}, nil, 1)

local function inner() error('two', 2) end
local function outer()
    inner()
end
outer()

local function inner() error('lost', 2) end local function outer() return inner() end outer()

return select(2, pcall(error, '\255\0x', 0)), select(2, pcall(error)), pcall(error, true)

error(true)

-- Metamethods
local meta = {}
for _, name in ipairs({'add', 'sub', 'mul', 'div', 'mod', 'pow', 'unm', 'concat', 'call'}) do
    meta['__' .. name] = function(a, b) return name .. type(a) .. type(b) end
end
local t = setmetatable({}, meta)
return t + 1, 1 - t, t * t, '2' / t, t % nil, t ^ 2, -t, 1 .. t, 'a' .. 'b' .. t .. 'c' .. 'd', t(1)

local meta = {__eq = function() return 1 end, __lt = function(a, b) return a[1] < b[1] end}
local a, b, c = setmetatable({1}, meta), setmetatable({2}, meta), setmetatable({3}, {__eq = function() return 1 end})
return a == b, a ~= b, a == c, a == {}, a < b, a <= b, a >= b, rawequal(a, b), pcall(function() return a < c end)

local log, store = {}, {}
local inner = setmetatable({}, {__newindex = function(_, k, v) log[k] = v end, __index = {x = 1}})
local t, u = setmetatable({old = 1}, {__newindex = inner, __index = inner}), setmetatable({}, {__newindex = store})
t.new, t.old, u[1] = 2, 3, 4
return t, log, store, t.x, t.y, setmetatable({}, {__index = string}).len('abc'), #setmetatable({}, {__len = error})

local t = {} setmetatable(t, {__index = t}) return t.x

local t = {} setmetatable(t, {__newindex = t}) t.x = 1

local t = setmetatable({}, {__metatable = 'mine'}) return getmetatable(t), pcall(setmetatable, t, {})

return setmetatable({})

return setmetatable({}, {__index = _G}).nothing

-- Calls, upvalues and further arguments
local function count(n, sum) if n == 0 then return sum end return count(n - 1, sum + n) end return count(50000, 0)

local function depth(n) return n == 0 and 0 or 1 + depth(n - 1) end return depth(15000)

local function f(a, b, ...) local c, d = ... return a, b, c, d, select('#', ...), {...}, (...) end
return {f()}, {f(1)}, {f(1, 2, 3)}, f(1, 2, 3, nil, 5, nil)

local function old(a, ...) return a, arg end return {old()}, old(1, 2, nil, 4)

local function last(n, ...) if n == 0 then return select('#', ...) end return last(n - 1, n, ...) end return last(400)

local function counter() local n = 0 return function() n = n + 1 return n end, function() return n end end
local add, read = counter() add() add() return read(), counter()()

local all = {}
for i = 1, 3 do local j = i while true do local k = j all[i] = function() k = k + j return k end break end end
for _, v in ipairs({4, 5}) do all[v] = function() return v end end
return all[1](), all[1](), all[3](), all[4](), all[5]()

local kept
pcall(function() local x = 1 kept = function() x = x + 1 return x end error('x') end)
return (function(a, b, c) return kept(), kept() end)(7, 8, 9)

return {xpcall(function() return 1, 2 end, error)}, xpcall(function() error({1}) end, function(e) return e, 2 end)

return #loadstring('return {' .. ('1,'):rep(30000) .. '}')(), #{unpack({}, 1, 300)}, #{1, 2, nil, 4, unpack({5})}

return string.dump(function(a) local b = 1.5 return function() return a, b, 'c' == true end end)

-- Loops
local all = {} for i = 1, 0 do all[1] = 0 end for i = 3, 1, -1 do all[#all + 1] = i end
for i = 0.5, 1.6, 0.5 do all[#all + 1] = i end return all

local all = {} for a, b, c, d in pairs({5, x = 6}) do all[#all + 1] = {a, b, c, d} c, d = 1, 2 end
for i in ipairs({1, false, nil, 4}) do all[#all + 1] = i end
for k, v in next, {7} do all[#all + 1] = v end
for i in function(limit, i) if i < limit then return i + 1 end end, 2, 0 do all[#all + 1] = i end
return all, ipairs({})({8}, 0)

local t, count = {}, 0 for i = 1, 100 do t['k' .. i], t[i] = i, i end
for k in pairs(t) do t[k], count = nil, count + 1 collectgarbage() end return count, next(t)

local t = {[0] = 1, [2^32 + 1] = 2, [-1] = 3, [1.5] = 4, [true] = 5, [2^53] = 6} t[-#''] = 7
return cmsgpack.pack(t), t[1]

return table.foreach({a = 1}, function(k, v) return k .. v end),
    table.foreachi({4, 5}, function(i, v) return i == 2 and v or nil end)

table.sort({3, 1, 2, 5, 4}, function() return true end)

table.sort({1, 'x'})

table.setn({}, 1)

-- Coroutines
local function walk(n) if n > 0 then walk(n - 1) coroutine.yield(n) walk(n - 1) end end
local all = {} for n in coroutine.wrap(function() walk(3) end) do all[#all + 1] = n end return all

local outer = 0
local co = coroutine.wrap(function(...)
    local own = 1
    local a, b = coroutine.yield(function() own = own + 1 return own end, ...)
    outer = outer + own
    return coroutine.yield(own, a, b)
end)
local add, given = co('given')
add()
local function deeper(x, y, z) local results = {co(x)} return results end
return given, deeper('a'), add(), outer, co(1, 2, 3)

local a, b
a = coroutine.create(function() return coroutine.resume(b) end)
b = coroutine.create(function()
    return coroutine.status(a), coroutine.status(b), coroutine.running() == b, coroutine.resume(a)
end)
return {coroutine.resume(a)}, coroutine.status(a), coroutine.running(), coroutine.resume(a)

return coroutine.resume(coroutine.create(function() return pcall(coroutine.yield) end))

return coroutine.resume(coroutine.create(function() return coroutine.resume(coroutine.running()) end))

coroutine.yield()

local f = coroutine.wrap(function() end) f() f()

coroutine.create(type)

coroutine.resume(1)

-- The collector
local kept = {}
local keys, values = setmetatable({}, {__mode = 'k'}), setmetatable({}, {__mode = 'v'})
local function fill()
    keys[{}], keys[kept], keys['a' .. 1], values[1], values[2], values.x = 1, 2, {}, {}, kept, 'b' .. 2
end
fill()
collectgarbage()
local count = 0 for _ in pairs(keys) do count = count + 1 end
return count, keys[kept], keys.a1, values

local loaded = loadstring('return function() return "only" .. " here" end')()
local co = coroutine.wrap(function() local t = {'in' .. 1} coroutine.yield(function() return t end) return t end)
local inside, words = co(), ('a b'):rep(2):gmatch('%a')
collectgarbage()
for i = 1, 100 do local reuse = {'other' .. i, function() return i end} end
return loaded(), inside(), co(), words(), words()

local t = {} for i = 1, 30 do t[i] = {i * 7 % 30 .. ''} end
table.sort(t, function(a, b) collectgarbage() return a[1] < b[1] end)
return t, ('abc'):gsub('.', function(c) collectgarbage() return c .. c end)
