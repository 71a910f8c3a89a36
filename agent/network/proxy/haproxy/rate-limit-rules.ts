import type { RuleEffect } from './effect.ts';
import { field, found, has, reject } from './rule-syntax.ts';

/** A route remembers between one and two times this many clients, and forgets the least recent ones first. */
const CLIENTS_PER_GENERATION = 10_000;
const SWEEP_INTERVAL_US = 10_000_000;

export const RATE_LIMIT: RuleEffect = {
  kind: 'rules',
  encode: ({ rateLimit }) =>
    rateLimit && {
      value: `${Math.floor((1000 * rateLimit.periodMs) / rateLimit.requests)},${rateLimit.burst}`,
    },
  rules: { guard: rateLimitRules },
  script: rateLimitScript,
};

function rateLimitRules(): string[] {
  const limited = has('rate-limit');
  return [
    `http-request set-var(txn.rate_limit) ${field('rate-limit')} if ${limited}`,
    // One IPv6 client can use all addresses of a /64 network.
    `http-request set-var(txn.rate_client) var(txn.client),ipmask(32,64) if ${limited}`,
    `http-request lua.limit-rate if ${limited}`,
    `${reject(429, 'Too many requests. Try again later.')} hdr retry-after %[var(txn.retry_after)] if ${found('var(txn.retry_after)')}`,
  ];
}

/**
 * Implements a token bucket as the time at which a client's bucket is full again, in microseconds. A stick table would
 * have one period and one capacity for all routes, so that the clients of one route could evict those of another.
 */
function rateLimitScript(): string {
  return `local routes, swept = {}, 0
core.register_action("limit-rate", { "http-req" }, function(txn)
  local now = txn.f:date(0, "us")
  if math.abs(now - swept) > ${SWEEP_INTERVAL_US} then
    swept = now
    local active = {}
    for owner, route in pairs(routes) do
      if route.full > now then active[owner] = route end
    end
    routes = active
  end
  local owner, client = txn:get_var("txn.owner"), txn:get_var("txn.rate_client")
  local limit = txn:get_var("txn.rate_limit")
  local route = routes[owner]
  if route == nil or route.limit ~= limit then
    local interval, burst = limit:match("(%d+),(%d+)")
    route = { limit = limit, interval = tonumber(interval), burst = tonumber(burst), recent = {}, older = {}, count = 0, full = 0 }
    routes[owner] = route
  end
  local full = route.recent[client]
  if full == nil then
    full = route.older[client] or now
    if route.count >= ${CLIENTS_PER_GENERATION} then route.older, route.recent, route.count = route.recent, {}, 0 end
    route.count = route.count + 1
  end
  -- The upper bound matters if the clock was set back.
  full = math.min(math.max(full, now), now + route.burst * route.interval)
  local wait = full - now - (route.burst - 1) * route.interval
  if wait <= 0 then full = full + route.interval end
  route.recent[client], route.full = full, math.max(route.full, full)
  if wait > 0 then txn:set_var("txn.retry_after", (wait + 999999) // 1000000) end
end)
`;
}
