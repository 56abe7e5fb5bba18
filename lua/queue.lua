#!lua flags=allow-oom
-- The operations on an activity's queue other than appending, which admit.lua does. They also run
-- when Redis is out of memory, because draining the queue frees memory.
--
-- KEYS 1 counts  2 index  3 stream  4 state
-- ARGV The name of an operation below, and then its arguments.
--
-- An entry is waiting until it is delivered, and then pending until it is acknowledged, which
-- deletes it. The pending entries are therefore always the oldest ones in the stream.
local COUNTS, INDEX, STREAM, STATE = KEYS[1], KEYS[2], KEYS[3], KEYS[4]
local GROUP = 'booking'
-- In STATE, these prefix a SKU. They count the units of the waiting entries, and of all entries
-- that were ever delivered.
local WAITING, DELIVERED = 'waiting:', 'delivered:'
-- In STATE, this prefixes a purchase id, and counts the deliveries in which it failed alone.
local FAILURES = 'failures:'
-- An entry is {id, {'purchase', purchase id, 'hold', reservation}}.
local ID, FIELDS, PURCHASE, HOLD = 1, 2, 2, 4
local DAY_MS = 86400000
local call = redis.call
local operations = {}

-- Returns the number of pending entries and the id of the last one, or nil without a group.
local function pending()
  local summary = redis.pcall('XPENDING', STREAM, GROUP)
  return summary[1], summary[3]
end

local function pending_entries(first)
  local _, last = pending()
  return last and call('XRANGE', STREAM, first, last) or {}
end

-- Entries are returned as one JSON string. Parsing thousands of nested replies would delay the
-- admissions that share the connection.
local function encode(entries)
  return #entries > 0 and cjson.encode(entries) or '[]'
end

local function add_units(units, entry)
  local record = cjson.decode(string.match(entry[FIELDS][HOLD], ' (.*)'))
  for _, line in ipairs(record[2]) do units[line.sku] = (units[line.sku] or 0) + line.quantity end
end

-- Returns up to `count` entries for `consumer`: those that have been pending for `idle_ms`, or
-- else waiting ones, unless `pending_max` entries are pending.
function operations.deliver(consumer, count, idle_ms, pending_max)
  if call('XLEN', STREAM) == 0 then return encode({}) end
  local pending_count = pending()
  if not pending_count then
    call('XGROUP', 'CREATE', STREAM, GROUP, '0')
  elseif pending_count > 0 then
    local reclaimed = call('XAUTOCLAIM', STREAM, GROUP, consumer, idle_ms, '0', 'COUNT', count)[2]
    if #reclaimed > 0 or pending_count >= tonumber(pending_max) then return encode(reclaimed) end
  end

  local read = call('XREADGROUP', 'GROUP', GROUP, consumer, 'COUNT', count, 'STREAMS', STREAM, '>')
  local entries = read and read[1][2] or {}
  local units = {}
  -- A malformed entry must not block the others. The consumer reports it.
  for _, entry in ipairs(entries) do pcall(add_units, units, entry) end
  for sku, quantity in pairs(units) do
    call('HINCRBY', STATE, WAITING .. sku, -quantity)
    call('HINCRBY', STATE, DELIVERED .. sku, quantity)
  end
  return encode(entries)
end

-- Deletes entries, given oldest first as pairs of entry id and purchase id. If Redis has lost data
-- since the delivery, an id may belong to a waiting entry or to another purchase, and is skipped.
function operations.acknowledge(...)
  local arguments, purchase_of = {...}, {}
  for at = 1, #arguments, 2 do purchase_of[arguments[at]] = arguments[at + 1] end

  local ids, purchases = {}, {}
  for _, entry in ipairs(pending_entries(arguments[1])) do
    if purchase_of[entry[ID]] == entry[FIELDS][PURCHASE] then
      ids[#ids + 1] = entry[ID]
      purchases[#ids] = entry[FIELDS][PURCHASE]
    end
  end
  if #ids > 0 then
    call('HDEL', INDEX, unpack(purchases))
    call('XACK', STREAM, GROUP, unpack(ids))
    call('XDEL', STREAM, unpack(ids))
  end
end

-- Deletes the pending entry of a purchase, if it has one.
function operations.withdraw(purchase)
  for _, entry in ipairs(pending_entries('-')) do
    if entry[FIELDS][PURCHASE] == purchase then return operations.acknowledge(entry[ID], purchase) end
  end
end

-- Counts a failure of a purchase that is still queued, and returns its count.
function operations.count_failure(purchase)
  if call('HEXISTS', INDEX, purchase) == 0 then return 0 end
  return call('HINCRBY', STATE, FAILURES .. purchase, 1)
end

-- Returns the purchases that have failed at least `failures` times, and forgets those that have
-- left the queue.
function operations.stuck(failures)
  local state, purchases = call('HGETALL', STATE), {}
  for at = 1, #state, 2 do
    local purchase = string.match(state[at], '^' .. FAILURES .. '(.*)')
    if purchase and call('HEXISTS', INDEX, purchase) == 0 then
      call('HDEL', STATE, state[at])
    elseif purchase and tonumber(state[at + 1]) >= tonumber(failures) then
      purchases[#purchases + 1] = purchase
    end
  end
  return purchases
end

-- Returns the counts, the state, the stream's length, the pending entries and the time. It first
-- discards the remains of a stream that was evicted or edited.
function operations.inspect()
  local depth = call('XLEN', STREAM)
  if depth == 0 then
    call('UNLINK', INDEX)
    for _, field in ipairs(call('HKEYS', STATE)) do
      if string.sub(field, 1, #WAITING) == WAITING then call('HDEL', STATE, field) end
    end
  end
  local counts, state = call('HGETALL', COUNTS), call('HGETALL', STATE)
  return {counts, state, depth, encode(pending_entries('-')), call('TIME')}
end

-- Returns the oldest `count` entries and the time.
function operations.oldest(count)
  return {encode(call('XRANGE', STREAM, '-', '+', 'COUNT', count)), call('TIME')}
end

-- Stores the closing time, unless that would recreate the state of a settled activity, or open a
-- sealed queue.
function operations.close_at(time_ms)
  if call('HEXISTS', STATE, 'sealed') == 1 then return end
  if call('EXISTS', COUNTS) == 1 and call('HGET', STATE, 'closes_at') ~= time_ms then
    call('HSET', STATE, 'closes_at', time_ms)
  end
end

-- Admits nothing from now on, even if a paused process restores the counts. Returns the backlog.
function operations.seal()
  call('HSET', STATE, 'sealed', 1, 'closes_at', 0)
  call('UNLINK', COUNTS)
  return call('XLEN', STREAM)
end

-- Deletes the queue, and returns its backlog. A seal stays for a day.
function operations.discard()
  local has_queue = call('EXISTS', STATE, STREAM) > 0
  local depth = call('XLEN', STREAM)
  call('UNLINK', INDEX, STREAM, STATE)
  if has_queue then
    operations.seal()
    call('PEXPIRE', STATE, DAY_MS)
  end
  return depth
end

-- Deletes the counts and the queue if the queue is empty, and returns whether it did.
function operations.remove()
  if call('XLEN', STREAM) > 0 then return 0 end
  call('UNLINK', COUNTS, INDEX, STREAM, STATE)
  return 1
end

return operations[ARGV[1]](unpack(ARGV, 2))
