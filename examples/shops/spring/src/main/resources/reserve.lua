-- Takes one unit for a user, and notes it in the outbox. Returns whether the user has a unit.
local stock, buyers, outbox = KEYS[1], KEYS[2], KEYS[3]
local reservation, now_ms = ARGV[1], ARGV[2]

-- A double click, or a client that sends the script again after a lost reply, takes no second unit.
if redis.call('SISMEMBER', buyers, reservation) == 1 then return true end
if tonumber(redis.call('GET', stock) or 0) < 1 then return false end

redis.call('DECR', stock)
redis.call('SADD', buyers, reservation)
redis.call('ZADD', outbox, now_ms, reservation)
return true
