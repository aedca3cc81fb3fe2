-- A library with large tables, and every way to use them. Each function takes two numbers. No reply depends on
-- the order of `pairs`.
local Point = {}
local fields, list, nested, other, last, json = {}, {}, {}, {}, nil, nil
local padding = ('x'):rep(300)

local function register(name, callback)
    redis.register_function(name, function(_, args) return callback(tonumber(args[1]), tonumber(args[2])) end)
end

local function key(n)
    return ({n, 'k' .. n, n + 0.5, padding .. n, -n, '__k' .. n, n == 6})[n % 7 + 1]
end

local function value(n)
    local cycle = {n}
    cycle.self = cycle
    return ({
        n, padding .. n, false, cjson.null, {n, name = padding}, {inner = {{n}}}, setmetatable({n}, Point), Point,
        function() return n end, cycle, {[Point] = n}, {[0] = n, [true] = false},
    })[n % 12 + 1]
end

local function show(it, depth)
    if type(it) == 'function' then return 'function ' .. it() end
    if it == Point or it == cjson.null then return it == Point and 'Point' or 'null' end
    if type(it) ~= 'table' then return type(it) == 'string' and it:sub(-8) or tostring(it) end
    if depth == 0 then return '...' end
    local parts = {getmetatable(it) == Point and 'point' or ''}
    for k, v in pairs(it) do parts[#parts + 1] = show(k, 0) .. '=' .. show(v, depth - 1) end
    table.sort(parts)
    return '{' .. table.concat(parts, ' ') .. '}'
end

register('fill', function(a, b) for n = a, a + 60 do fields[key(n)] = value(n + b) end end)
register('set', function(a, b) fields[key(a)] = value(b) end)
register('delete', function(a) fields[key(a)] = nil return show(fields[key(a)], 1) end)
register('get', function(a) return show(fields[key(a)], 3) end)
register('raw', function(a, b) local old = rawget(fields, key(a)) rawset(fields, key(b), old) return show(old, 3) end)
register('mutate', function(a, b)
    local it = fields[key(a)]
    if type(it) == 'table' and it ~= Point then it.b = b end
end)
register('hold', function(a) local old = last last = fields[key(a)] return {show(old, 3), old == last} end)
register('collect', function(a) local old = show(fields[key(a)], 3) collectgarbage() return old end)
register('show', function(a) return {show(fields[key(a)], 1), redis.sha1hex(show(fields, 4))} end)
register('prune', function(a) for k, v in pairs(fields) do if v == false or v == a then fields[k] = nil end end end)
register('is_empty', function() return next(fields) == nil end)
register('swap', function() fields, other = other, fields end)
register('reset', function(a) if a % 4 == 0 then other = {} end end)
register('default', function(a, b)
    local methods = {__index = function() return b end, __newindex = function(t, k) rawset(t, k, b) end}
    setmetatable(fields, a % 3 == 0 and methods or nil)
end)
register('inherit', function(a)
    fields.__index = fields
    local found = setmetatable({}, fields)[key(a)]
    fields.__index = nil
    return show(found, 3)
end)

register('append', function(a, b) for n = a, a + 40 do list[#list + 1] = b .. padding .. n end end)
register('insert', function(a) table.insert(list, 1, padding .. a) return table.getn(list) end)
register('remove', function() return show(table.remove(list), 0) end)
register('element', function(a, b) local old = list[a] list[a] = old and padding .. b return show(old, 0) end)
register('sort', function() table.sort(list) end)
register('join', function() return {redis.sha1hex(table.concat(list)), table.maxn(list), (unpack(list, 3, 3))} end)
register('walk', function() local n = 0 for _, it in ipairs(list) do n = n + #it end return n end)
register('encode', function(a)
    json = json or cjson.new()
    json.encode_number_precision(a % 9 + 1)
    return {redis.sha1hex(json.encode({list, 1 / 3})), redis.sha1hex(cmsgpack.pack({list}))}
end)
register('reply', function(a) return a % 8 == 0 and {list} end)

register('nest', function(a, b)
    nested[a % 10] = nested[a % 10] or {}
    for n = b, b + 30 do nested[a % 10]['k' .. n] = padding .. a end
end)
register('unnest', function(a, b) nested[a % 10] = nested[b % 10] end)
register('nested', function(a, b) return show((nested[a % 10] or {})['k' .. b], 0) end)
register('all_nested', function() return redis.sha1hex(show(nested, 2)) end)
