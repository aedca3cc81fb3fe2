-- Each line is a script. They run in this order, and their replies are compared with Redis's.

-- Results
return {1, 2.9, -2.9, 'a', true, false, {2, {}}, nil, 3}
return {1e30, 0/0, function() end, cjson.null, _G}
redis.setresp(3) return {true, false}
return {{ok = 'a\r\nb'}, {err = 'NO\nway'}, {ok = 1}, {double = 1.5}, {double = -1/0}, {double = 0/0}}
return {{map = {a = 1}}, {set = {a = true}}, {big_number = '-123456789012345678901234567890'}}
return {verbatim_string = {format = 'md', string = 'text'}}
return {err = 'MINE no'}
return setmetatable({}, {__index = function() error('never') end})
return {redis.error_reply('one'), redis.error_reply('-MY own\r\n'), redis.error_reply(''), redis.error_reply(1)}
return {redis.status_reply('FINE'), redis.status_reply()}

-- Errors
error()
error('text')
error('text', 0)
error(7)
error({err = 'MY own'})
error(redis.error_reply('MY own'))
local t = nil return t.x
local t = {} return t.a.b
return 1 + {}
return 1 < 'a'
return 'a' .. {}
return nothing
something = 1
redis.call = nil
redis = nil
rawset(_G, 'a', 1)
setmetatable(_G, {})
getmetatable(_G).__index = {}
getmetatable('').__index = 1
table.insert(cjson, 1)
return loadstring(string.dump(function() end))()
return print, dofile
return 1 +
return 'unfinished
x x

-- Calls
return redis.call()
return redis.pcall('get', {})
return redis.call('nothing')
return redis.call('get')
return redis.call('get', 'a', 'b')
return redis.call('lpop', 'a', 1, 2)
return redis.call('multi')
return redis.call('eval', 'return 1', 0)
return redis.call('script', 'flush')
return redis.call('subscribe', 'c')
return {redis.call('ping'), redis.call('ping', 'a'), redis.pcall('ping', 1, 2)}
return {redis.call('ping'), redis.pcall('ping', 1, 2), redis.call('PING', 1), redis.call('exists', 'a')}
local t, j = redis.call('mget', 1, 2, 3), cjson.decode('[1,2,3]') t[2], j[2] = nil return {#t, #j}
return {redis.pcall('echo'), redis.call('wait', 0, 0)}
return {redis.call('echo', 2^53), redis.call('echo', 0.1), redis.call('echo', 1e19), redis.call('echo', 1/0)}
redis.call('select', 3) redis.call('set', 'k', 'three') return redis.call('get', 'k')
return redis.call('get', 'k')
return {redis.pcall('select', 16), redis.pcall('select', 'x')}
redis.call('set', 'k', 'v') return cjson.encode(redis.pcall('lpush', 'k', 1))
return {pcall(redis.call, 'lpush', 'k', 1)}
return {xpcall(function() redis.call('lpush', 'k', 1) end, function(e) return e.err end)}
redis.call('set', 'a', 1) redis.call('lpush', 'k', 1)
return redis.call('get', 'a')
redis.call('sadd', 'letters', 'c', 'b', 'aa', 'd', 'a') return redis.call('sort', 'letters', 'by', '_', 'get', '#')
return redis.call('sort', 'letters', 'by', '_', 'desc', 'limit', 1, 3)
local t = {} for i = 1, 7999 do t[i] = i end return redis.call('rpush', 'long', unpack(t))

-- The rest of the library
return {redis.sha1hex(''), redis.sha1hex(12), redis.replicate_commands(), redis.breakpoint(), redis.debug()}
return redis.sha1hex()
return redis.setresp(4)
return redis.setresp()
return {redis.set_repl(redis.REPL_ALL), pcall(redis.set_repl, 4)}
return {redis.log(redis.LOG_DEBUG, 'a', 1), pcall(redis.log, 1)}
return {select(2, pcall(redis.log, 'x', 1)), pcall(redis.log, 9, 1)}
return {redis.acl_check_cmd('get', 'k'), pcall(redis.acl_check_cmd, 'nothing')}
local names = {} for name in pairs(redis) do names[#names + 1] = name end table.sort(names) return names
return {rawget(_G, 'nothing') == nil, rawget(_G, 'redis') == redis}
return {redis.nothing == nil, getmetatable('').__index == string}
