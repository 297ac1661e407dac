-- What wrk sends: SERVER=quorate|etcd, WORK=write|read|guess, AUTH=the Authorization header.
-- Keys have 10 bytes, and values 256.
local server, work = os.getenv("SERVER"), os.getenv("WORK")
local value = string.rep("x", 256)
local alphabet = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/"

local function base64(text)
  local out = {}
  for at = 1, #text, 3 do
    local a, b, c = text:byte(at, at + 2)
    local bits = a * 65536 + (b or 0) * 256 + (c or 0)
    local function digit(unit)
      local place = math.floor(bits / unit) % 64 + 1
      return alphabet:sub(place, place)
    end
    out[#out + 1] = digit(262144) .. digit(4096) .. (b and digit(64) or "=") .. (c and digit(1) or "=")
  end
  return table.concat(out)
end

local json = { ["Content-Type"] = "application/json" }
if os.getenv("AUTH") ~= "" then
  json["Authorization"] = os.getenv("AUTH")
  wrk.headers["Authorization"] = os.getenv("AUTH")
end

local make = {
  quorate = {
    write = function(key) return wrk.format("POST", "/keys/" .. key .. "/", json, '{"value":"' .. value .. '"}') end,
    read = function(key) return wrk.format("GET", "/keys/" .. key .. "/") end,
    guess = function(key) return wrk.format("GET", "/keys/a/", { Authorization = "Basic " .. base64("root:" .. key) }) end,
  },
  etcd = {
    write = function(key)
      return wrk.format("POST", "/v3/kv/put", json, '{"key":"' .. base64(key) .. '","value":"' .. base64(value) .. '"}')
    end,
    read = function(key) return wrk.format("POST", "/v3/kv/range", json, '{"key":"' .. base64(key) .. '"}') end,
  },
}

-- Made beforehand, so that wrk costs little.
local requests, at = {}, 0
function init()
  math.randomseed(os.time())
  for i = 1, 2000 do requests[i] = make[server][work](string.format("key-%06d", math.random(0, 9999))) end
end

function request()
  at = at % #requests + 1
  return requests[at]
end

if work == "guess" then
  function delay() return math.random(0, 500) end
end

function done(summary, latency)
  local errors = summary.errors.status + summary.errors.read + summary.errors.timeout
  -- Guesses must be refused, and may wait for that.
  if work == "guess" then errors = summary.requests - summary.errors.status end
  local format = '{"count":%d,"us":%d,"p50":%d,"p99":%d,"errors":%d}'
  print(string.format(format, summary.requests, summary.duration, latency:percentile(50), latency:percentile(99), errors))
end
