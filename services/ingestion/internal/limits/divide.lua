-- Divides a rate among processes. KEYS[1] is a hash from process to "demand share expiry", with the
-- expiry in milliseconds on the Redis clock.
-- ARGV: process, rate, demand per second, share TTL in milliseconds.
-- Returns the share of the process and the number of processes.
local key, process, rate, requested = KEYS[1], ARGV[1], tonumber(ARGV[2]), tonumber(ARGV[3])
local time = redis.call('TIME')
local now = time[1] * 1000 + math.floor(time[2] / 1000)

local demands, taken, known = {}, 0, false
local all = redis.call('HGETALL', key)
for i = 1, #all, 2 do
  local demand, share, expiry = string.match(all[i + 1], '(%S+) (%S+) (%S+)')
  if tonumber(expiry) < now then
    redis.call('HDEL', key, all[i])
  elseif all[i] == process then
    known = true
    requested = math.max(requested, demand / 2) -- decay slowly, so that bursty senders keep their share
  else
    demands[#demands + 1] = tonumber(demand)
    taken = taken + share
  end
end
demands[#demands + 1] = requested
table.sort(demands)

-- Max-min fairness: satisfy demands below an equal split, then divide the remainder evenly.
local left, even = rate, nil
for i, demand in ipairs(demands) do
  if demand * (#demands - i + 1) > left then
    even = left / (#demands - i + 1)
    break
  end
  left = left - demand
end
local fair = even and math.min(requested, even) or requested + left / #demands
local share = math.max(0, math.min(fair, rate - taken)) -- others release any excess at their next call
if not known then
  share = math.max(share, math.min(fair, rate / #demands)) -- may briefly exceed the rate
end

redis.call('HSET', key, process, string.format('%.17g %.17g %d', requested, share, now + ARGV[4]))
redis.call('PEXPIRE', key, ARGV[4])
return {string.format('%.17g', share), #demands}
