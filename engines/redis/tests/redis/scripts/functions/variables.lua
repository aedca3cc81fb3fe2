-- A library whose functions share variables of every kind. Each takes a name and a number.
local count, last, fields, list = 0, nil, {a = 1}, {3, 1, 2}
local nested = {inner = {deep = {}}}
local alias, by_table = nested.inner.deep, {}
local words = ('a b c d e f g h'):gmatch('%a')
local kept, object, numbers, json = {}, {}, nil, nil

local function adder(sum)
    return function(n) sum = sum + n return sum end
end
local add = adder(100)

local function register(name, callback)
    redis.register_function(name, function(_, args) return callback(args[1], tonumber(args[2])) end)
end

register('count', function(_, n) count = count + n return count end)
register('swap', function(name) local old = last last = name return old end)
register('set', function(name, n) fields[name] = n > 0 and n or nil end)
register('replace', function(name, n) fields = {[name] = n} collectgarbage() end)
register('raw', function(name, n) rawset(alias, name, n) end)
register('deep', function(name) return {nested.inner.deep[name] or -1, nested.inner.deep == alias} end)
register('detach', function() nested.inner = {deep = {}} end)
register('attach', function() nested.inner.deep = alias end)
register('push', function(_, n) table.insert(list, 1, n) end)
register('pop', function() return table.remove(list) end)
register('sort', function() table.sort(list) end)
register('word', function() return words() end)
register('rewind', function(name) words = (name .. ' x y'):gmatch('%a') end)
register('add', function(_, n) return add(n) end)
register('adder', function(_, n) add = adder(n) end)
register('index', function(_, n) by_table[fields] = (by_table[fields] or 0) + n return by_table[fields] end)
register('inherit', function(_, n) setmetatable(object, n > 0 and {__index = fields} or nil) end)
register('inherited', function(name) return object[name] end)
register('fail', function(_, n) local own = n add = function() own = own + 1 return own end error('no', 0) end)

register('keep', function(name, n)
    local call, iterate, following = redis.call, pairs({}), ipairs({})
    local upper, globals, methods = string.upper, _G, getmetatable('')
    kept[name] = ({
        function() return call('ECHO', name) end,
        function() return {iterate({n})} end,
        function() return {following({n}, 0)} end,
        function() return {upper(name), globals.math.abs(n), methods.__index == string} end,
        loadstring('local calls = ... return function() calls = calls + 1 return "' .. name .. '" .. calls end')(n),
        setmetatable({cjson.null}, {__call = function(self) return cjson.encode(self) end}),
    })[n % 6 + 1]
end)
register('use', function(name) return kept[name] and kept[name]() end)

register('start', function(_, n)
    numbers = coroutine.wrap(function()
        local total = n
        kept.a = function() total = total * 2 return total end
        local function step() total = total + coroutine.yield(total) end
        for _ = 1, 3 do step() end
        return 'done'
    end)
end)
register('resume', function(_, n) return numbers and {pcall(numbers, n)} end)

register('digits', function(_, n)
    json = json or cjson.new()
    if n > 0 then json.encode_number_precision(n) end
    return json.encode(1 / 3)
end)

register('show', function()
    local pairs_of_fields = {}
    for name, n in pairs(fields) do pairs_of_fields[#pairs_of_fields + 1] = name .. n end
    return {count, last or '', pairs_of_fields, list}
end)
