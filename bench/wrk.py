"""Wrk: measures requests per second for shared entries, on 64 open connections.

    scripts = wrk.scripts(show)
    wrk.fill(node)
    rate, p50, p99 = wrk.run(node, scripts["put"])
"""

import json
import re
import subprocess

from tests.harness import lab, peers, verdict

CONNECTIONS = 64
SECONDS = verdict.scaled(2)
VALUE = 256
KEYS = 1_000 * verdict.scaled(100)

# All requests are created before the measurement, because that takes a third of
# two cores. Each key is used once, in random order. Then the keys repeat.
SCRIPT = """
local value = string.rep("x", %(value)d)
local keys, all, turn = {}, {}, 0
function init(args)
  math.randomseed(1)
  for number = 1, %(keys)d do keys[number] = string.format("bench/%%06d", number - 1) end
  for last = #keys, 2, -1 do
    local other = math.random(last)
    keys[last], keys[other] = keys[other], keys[last]
  end
%(make)s
end
local second, sent = os.time(), 0
function request()
  local now = os.time()
  if now ~= second then
    print("in one second: " .. sent)
    second, sent = now, 0
  end
  sent = sent + 1
  turn = turn %% #all + 1
  return all[turn]
end
"""
MAKE = {
    # LuaJIT hashes only a few bytes of a string, among them the last. With equal ends, this would take many seconds.
    "put": """
  for _, key in ipairs(keys) do
    all[#all + 1] = wrk.format("PUT", "/v1/shared/" .. key, nil, value:sub(#key + 1) .. key)
  end""",
    "get": """
  wrk.headers["Accept"] = "application/octet-stream"
  for _, key in ipairs(keys) do all[#all + 1] = wrk.format("GET", "/v1/shared/" .. key) end""",
    "batch": """
  for first = 1, #keys, 100 do
    local puts = {}
    for place = first, first + 99 do
      puts[#puts + 1] = string.format('{"op":"put","key":"%s","value":"%s"}', keys[place], value)
    end
    all[#all + 1] = wrk.format("POST", "/v1/batch", nil, '{"operations":[' .. table.concat(puts, ",") .. "]}")
  end""",
}


def scripts(show):
    """Creates the script for each kind of request."""
    peers.installed("wrk")
    paths = {}
    for name, make in MAKE.items():
        paths[name] = show.dir / f"{name}.lua"
        paths[name].write_text(SCRIPT % {"value": VALUE, "keys": KEYS, "make": make})
    return paths


def fill(node):
    """Gives every key a value, so that a read finds one."""
    for first in range(0, KEYS, 1_000):
        operations = [{"op": "put", "key": f"bench/{number:06}", "value": "x" * VALUE}
                      for number in range(first, first + 1_000)]
        node.post("/v1/batch", json.dumps({"operations": operations}))


def run(node, script):
    """Returns the requests per second, p50 and p99. With TLS, the rate leaves out the time of the handshakes."""
    headers = [part for name, value in node.headers.items() for part in ("-H", f"{name}: {value}")]
    scheme, seconds = ("https", SECONDS + 2) if node.tls else ("http", SECONDS)
    text = subprocess.run(
        ["wrk", "-t1", f"-c{CONNECTIONS}", f"-d{seconds}s", "--latency", "-s", str(script), *headers,
         f"{scheme}://{node.client}"], capture_output=True, text=True, check=True).stdout
    if "Non-2xx" in text or "Socket errors" in text:
        raise lab.FellShort(f"wrk had failures: {text}")
    found = {name: re.search(pattern, text).group(1) for name, pattern in (
        ("rate", r"Requests/sec:\s+([\d.]+)"), ("p50", r"\n\s+50%\s+(\S+)"), ("p99", r"\n\s+99%\s+(\S+)"))}
    if node.tls:
        found["rate"] = sum(map(int, re.findall(r"in one second: (\d+)", text)[-SECONDS:])) / SECONDS
    return float(found["rate"]), found["p50"], found["p99"]
