#!lua flags=allow-oom
-- Records the live orders of an earlier period in this period's gate, as if it had admitted them.
--
-- KEYS 1 counts  2 buyers
-- ARGV The user and the purchase id of each order.
local COUNTS, BUYERS = KEYS[1], KEYS[2]

-- A gate without counts has no units to return, and its activity may be settled.
if redis.call('EXISTS', COUNTS) == 0 then return end
for at = 1, #ARGV, 2 do
  local user, purchase = ARGV[at], ARGV[at + 1]
  if redis.call('HEXISTS', BUYERS, user) == 0 then redis.call('HSET', BUYERS, user, purchase) end
end
