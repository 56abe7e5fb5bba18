#!lua
-- Decides a batch of requests against token buckets, each after those before it.
--
-- KEYS: the buckets of all requests in order.
--      A bucket holds its tokens, a space, and the time of its last update in microseconds. It
--      expires when it is full again.
-- ARGV The rate per second and the burst. Then, for each request, the number of its buckets.
--
-- Returns one number per request: ADMITTED if it took a token from each of its buckets, or else the
-- milliseconds until it could.
local ADMITTED = 0
local rate, burst = tonumber(ARGV[1]), tonumber(ARGV[2])
local time = redis.call('TIME')
local now = time[1] * 1e6 + time[2]

local tokens, changed = {}, {}
for _, key in ipairs(KEYS) do
  if not tokens[key] then
    local stored, updated_at = string.match(redis.call('GET', key) or '', '^(%S+) (%d+)$')
    local elapsed = stored and now - updated_at or 0
    tokens[key] = math.min(burst, (stored or burst) + math.max(elapsed, 0) / 1e6 * rate)
    -- After the clock has stepped back, the bucket refills from the new time on.
    changed[key] = elapsed < 0 or nil
  end
end

local decisions, first = {}, 1
for request = 3, #ARGV do
  local last = first + ARGV[request] - 1
  local fewest = burst
  for index = first, last do
    fewest = math.min(fewest, tokens[KEYS[index]])
  end

  if fewest < 1 then
    decisions[#decisions + 1] = math.ceil((1 - fewest) / rate * 1000)
  else
    decisions[#decisions + 1] = ADMITTED
    for index = first, last do
      tokens[KEYS[index]] = tokens[KEYS[index]] - 1
      changed[KEYS[index]] = true
    end
  end
  first = last + 1
end

for key in pairs(changed) do
  local full_in_ms = math.floor((burst - tokens[key]) / rate * 1000) + 1
  local bucket = string.format('%.6f %.0f', tokens[key], now)
  redis.call('SET', key, bucket, 'PX', string.format('%.0f', full_in_ms))
end
return decisions
