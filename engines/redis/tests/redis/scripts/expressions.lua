-- Each line is a list of expressions, whose results or error are compared with Redis's.

-- The language
0x1000, 0XfF, 0xffffffffffffffffff, 0xe+1, 0x10 .. '', '0x10', [[0x10]], [==[]]0x1]==], "\"0x1" --[[ ' ]], 0x2
'10' + 1, '0x10' * 1, 7 % -3, -7 % 3, 2 ^ 0.5, 1e308 * 10, 1 .. 2, 2^53 .. '', #'abc', 'a' < 'b'
(function(...) return select('#', ...), ... end)(nil, 1, nil)
(function() local fs = {} for i = 1, 3 do fs[i] = function() return i end end return fs[1](), fs[3]() end)()
setmetatable({}, {__index = function(_, k) return k end}).x, setmetatable({}, {__call = function() return 1 end})()
tostring(setmetatable({}, {__tostring = function() return 'mine' end})), tostring(nil), tostring(cjson.null), _VERSION

-- Basic functions
tonumber('1e3'), tonumber(' 12 '), tonumber(''), tonumber('1x'), tonumber({}), tonumber('z', 36), tonumber(11, 2)
tonumber()
tonumber('1', 99)
unpack({1, 2, 3}, '2')
unpack({}, 1, 1e7)
unpack({}, -1, 1)
select(-1, 1, 2), select('2', 'a', 'b'), select(5, 1)
select(0)
select(-3, 1)
pairs(nil)
ipairs('x')
next({}), next({5})
assert(false)
assert(nil, 'why')
assert(1, 2)
(select(2, pcall(error, {1})))
pcall(error, 'text')
loadstring('return 0x10 + ...')(1), loadstring('return +')
loadstring('error("x")', 'name')()
load((function(t) return function() return table.remove(t) end end)({'1 + 1', 'return '}))()
(load(function() error('no') end))
collectgarbage(), type(collectgarbage('count')), type(gcinfo())
collectgarbage('what')

-- coroutine
(function() local f = coroutine.wrap(function(a) return coroutine.yield(a + 1), 3 end) return f(1), f(5) end)()
coroutine.resume(coroutine.create(function() error('inside') end))
coroutine.wrap(function() error('inside', 0) end)()
coroutine.wrap(function() return redis.call('ping').ok end)(), coroutine.status(coroutine.create(function() end))

-- math
math.floor('2.5'), math.ceil(-2.5), math.max(1, 3), math.min(1, -1), math.fmod(-7, 3), math.huge, math.modf(-2.5)
math.sqrt(2), math.abs(-1), math.pow(2, 10), math.ldexp(1, 4), math.frexp(10)
math.floor(nil)
(function() math.randomseed(-7) return math.random(), math.random(100), math.random(-5, 5) end)()
math.random(0)
math.random(2, 1)

-- table
(function() local t = {1, 2} table.insert(t, '1', 0) table.insert(t, 9) return t, table.remove(t, 2) end)()
table.remove({1}, 9)
table.insert({}, 1, 2, 3)
table.insert(nil, 1)
table.concat({1, 2.5, 'x'}, ', '), table.concat({1, 2, 3}, '', 2, 3), table.concat({})
table.getn({1}), table.maxn({[7] = 1})
table.concat({1, {}})
(function() local t = {3, 1, 2} table.sort(t, function(a, b) return a > b end) return t end)()

-- string
('hello'):sub(2, -2), ('hello'):sub(-99, 2^40), ('hello'):sub(2^32 + 1), ('hello'):sub(4, 2), string.sub(12345, 2, 3)
('abc'):byte(), ('abc'):byte(10), ('abc'):byte(-2, -1)
string.char(65, 0, 255), ('aB'):upper(), ('aB'):lower(), ('ab'):rep(3), ('ab'):rep(-1), ('ab'):reverse(), ('a\0'):len()
string.char(256)
('x'):rep()
('a.b'):find('.', 1, true), ('a.b'):find('', 9), ('key:12'):find('(%a+):(%d+)')
('a b'):gsub('%w', string.upper), ('abc'):gsub('', '-'), ('a'):gsub('a', 1), ('a'):gsub('a', '%-%%')
('a'):gsub('a', function() return {} end)
('a'):gsub('a', true)
(function() local t = {} for k, v in ('a=1, b=2'):gmatch('(%w+)=(%w+)') do t[#t + 1] = k .. v end return t end)()
string.format('%5s|%-5s|%.2s|%c|%%|%q|% d', 'a', 'b', 'xyz', 65, 'a\n"\0\r', 1)
string.format('%d')
string.format('%d', 'x')
string.format('%s', nil)
string.format('%y', 1)
string.format('%100d', 1)
string.format('%------d', 1)

-- cjson
cjson.encode({}), cjson.encode({1, nil, 3}), cjson.encode({[1.5] = 1}), cjson.encode(nil), cjson.encode(1e15)
cjson.encode({[20] = 1})
cjson.encode({[true] = 1})
cjson.encode(type)
cjson.encode(0/0)
cjson.encode()
cjson.decode('[0x10, +1, -inf, 01, 1.]'), cjson.decode('null') == cjson.null, cjson.decode(12)
cjson.decode('')
cjson.decode('"\\udc00"')
(function() local c = cjson.new() c.encode_sparse_array(true) return c.encode({[20] = 1}) end)()
cjson.encode_sparse_array(), cjson.new().encode_keep_buffer('off')
(function() local c = cjson.new() c.encode_number_precision(3) return c.encode({1234, 0.12345}) end)()
(function() local c = cjson.new() return c.encode_invalid_numbers('null'), c.encode(1/0) end)()
(function() local c = cjson.new() c.decode_invalid_numbers(false) return c.decode('0x1') end)()
(function() local c = cjson.new() c.decode_max_depth(1) return c.decode('[[]]') end)()
(function() local c = cjson.new() c.encode_max_depth(1) return c.encode({{}}) end)()
cjson.encode_number_precision(15)
cjson.encode_keep_buffer('null')
cjson.decode_max_depth(1, 2)

-- cmsgpack
cmsgpack.pack(nil, 1, ('x'):rep(300), {1, nil, 3}), #cmsgpack.pack(('x'):rep(70000))
(function() local t = {y = 5} t.x = t return cmsgpack.pack(t) end)()
cmsgpack.pack()
cmsgpack.unpack_one('\1\2'), cmsgpack.unpack_one('\1\2', 1)
cmsgpack.unpack_limit('\1\2\3', 2)
cmsgpack.unpack_limit('\1', 1, 5)
cmsgpack.unpack_one('\1', -1)
cmsgpack.unpack('\207\255\255\255\255\255\255\255\255\147\1\192\3')
cmsgpack.unpack('\221\255\255\255\255')

-- struct
struct.pack('dLc0', 1.5, 3, 'abc'), struct.unpack('dLc0', struct.pack('dLc0', 1.5, 3, 'abc'))
struct.size('!bdi3c5'), struct.unpack('b', 'abc', 3)
struct.pack('c5', 'ab')
struct.pack('i')
struct.pack('i33', 1)
struct.size('s')
struct.unpack('b', 'a', 0)
struct.unpack('b', 'a', -1)

-- bit
bit.tohex(255), bit.tohex(-1, -4), bit.tohex(1, 0), bit.band(7, 3, '2'), bit.tobit(2^32 + 1.5), bit.tobit(2^60)
bit.band()
bit.bor(1, {})
