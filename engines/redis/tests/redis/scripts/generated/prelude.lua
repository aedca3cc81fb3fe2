-- What generated programs call. Nothing in the log depends on an address or on the sign of a NaN.
local seen, budget, meta, arg, none, has_collected = {}, 40, {}, 'outer'
local function text(v, depth)
  if type(v) == 'number' then return v ~= v and 'nan' or ('%.17g'):format(v) end
  if type(v) == 'string' then return '"' .. v end
  if type(v) ~= 'table' or depth == 2 then return type(v) == 'boolean' and tostring(v) or type(v) end
  local all = {#v .. ''}
  for key, value in pairs(v) do all[#all + 1] = text(key, 2) .. '=' .. text(value, depth + 1) end
  -- In Redis, a removed key that returns gets another position if the collector has run since.
  if has_collected then table.sort(all) end
  return '{' .. table.concat(all, ',') .. '}'
end
local function log(...)
  if #seen > 300 then return ... end
  local all = {...}
  for i = 1, select('#', ...) do all[i] = text(all[i], 0) end
  seen[#seen + 1] = table.concat(all, ' ')
  return ...
end
local function spent() budget = budget - 1 return budget < 0 end
local function many(count) return unpack({7, false, 'm'}, 1, count) end
local function real(n) return n ~= n and 1 or n end
local function collect() has_collected = true collectgarbage() return collectgarbage('stop') end
local function object(id) return setmetatable({id = id}, meta) end
for name in ('add sub mul div mod pow unm concat index newindex call eq lt le'):gmatch('%a+') do
  -- The position shows the line of the instruction that has called the metamethod.
  meta['__' .. name] = function(...)
    log(name, select(2, pcall(error, '', 3)), ...)
    return (#name > 2 or #seen % 2 == 0) and object(#seen), 2
  end
end
