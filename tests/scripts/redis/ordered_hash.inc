# Writes a hash that is too large to keep its order by default, and expects that it has kept it.
> EVAL "for n = 19, 0, -1 do redis.call('HSET', 'h', 'f' .. n, ('f' .. n):rep(1000)) end" 0 => nil
> EVAL "for n = 0, 19 do assert(redis.call('HGET', 'h', 'f' .. n) == ('f' .. n):rep(1000)) end" 0 => nil
> HKEYS h => [f19 f18 f17 f16 f15 f14 f13 f12 f11 f10 f9 f8 f7 f6 f5 f4 f3 f2 f1 f0]
