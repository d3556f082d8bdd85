-- Divides a rate among processes. The key is a hash with "demand share end" of each; end is in ms by the clock of Redis.
-- Arguments: process, rate, what was asked of the process per second, and for how many ms its share is good.
-- Gives the share of the process, and how many processes there are.
local key, process, rate, asked = KEYS[1], ARGV[1], tonumber(ARGV[2]), tonumber(ARGV[3])
local time = redis.call('TIME')
local now = time[1] * 1000 + math.floor(time[2] / 1000)

local demands, taken, known = {}, 0, false
local all = redis.call('HGETALL', key)
for i = 1, #all, 2 do
  local demand, share, ends = string.match(all[i + 1], '(%S+) (%S+) (%S+)')
  if tonumber(ends) < now then
    redis.call('HDEL', key, all[i])
  elseif all[i] == process then
    known = true
    asked = math.max(asked, demand / 2) -- who sends in bursts keeps his share for some turns
  else
    demands[#demands + 1] = tonumber(demand)
    taken = taken + share
  end
end
demands[#demands + 1] = asked
table.sort(demands)

-- Max-min: who wants less than an even part of what is left has it, and the others share the rest.
local left, even = rate, nil
for i, demand in ipairs(demands) do
  if demand * (#demands - i + 1) > left then
    even = left / (#demands - i + 1)
    break
  end
  left = left - demand
end
local fair = even and math.min(asked, even) or asked + left / #demands
local share = math.max(0, math.min(fair, rate - taken)) -- what others still have they give back at their next turn
if not known then
  share = math.max(share, math.min(fair, rate / #demands)) -- which may be more than there is until then
end

redis.call('HSET', key, process, string.format('%.17g %.17g %d', asked, share, now + ARGV[4]))
redis.call('PEXPIRE', key, ARGV[4])
return {string.format('%.17g', share), #demands}
