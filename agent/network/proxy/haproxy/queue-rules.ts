// The rules of routes with a request queue. HAProxy queues a request while all servers have reached their `maxconn`.

import { SLOW_MS } from '../queue/types.ts';
import type { Layout } from './layout.ts';
import { found, reply } from './rule-syntax.ts';

/** A request that takes longer than this is a long poll. */
export const LONG_POLL_MS = 10_000;
/** A limit that is never reached. `maxconn 0` would strand the waiting requests. */
export const NO_LIMIT = 100_000;
/** Maximum time in the queue. It is the same for all routes, because a rule cannot change it. */
export const QUEUE_TIMEOUT = '10m';
/** Further requests are rejected. Each waiting request occupies a buffer of 32 KiB. */
export const MAX_WAITING = 10_000;
/** The share of the admitted requests in a value of `Layout.policies` is a multiple of the inverse of this number. */
export const ADMITTED_SCALE = 1000;

/** Followed by a backend, prints the counts of its events since the previous call. `parseQueueEvents` reads the output. */
export const TAKE_QUEUE = 'take queue';
/** Keeps the policies in force for `LEASE_MS`. */
export const RENEW_POLICIES = 'renew policies';
const LEASE_MS = 4000;
const LEASE_STEP_MS = 500;

/**
 * HAProxy orders by class, and then by the time of arrival plus an offset of at most 524 s. For the newest request first,
 * each period has a lower class than the previous one, and the offset reverses the order within a period.
 */
export const ORDER_PERIOD_MS = 100_000;
/** The lowest class is reserved for long polls and large uploads. */
const FIRST_CLASS = -2047;
export const ORDER_CLASSES = -FIRST_CLASS - 1;

export const HAS_QUEUE = found('var(txn.queue)');
const IS_SENT = found('var(txn.sent)');
const FOLLOWS_LONG_POLL = `{ var(sess.previous_ms) -m int gt ${LONG_POLL_MS} }`;

/** Without `minconn`, HAProxy 2.6 scales the limit of a server that is added at run time by the backend's load. */
export const limitOptions = (limit: number | undefined) =>
  limit === undefined ? '' : ` minconn ${limit} maxconn ${limit}`;

/** Sets `txn.queue` and `txn.policy`. Reduces `txn.rate` to the admitted requests, so that enough of them are timed. */
export const queueLookupRules = (layout: Layout) => [
  `http-request set-var(txn.queue) be_name,map(${layout.map('queues')})`,
  `http-request set-var(txn.rate) be_name,map(${layout.policies}),set-var(txn.policy),field(1,|),mul(txn.rate),div(${ADMITTED_SCALE}) if ${HAS_QUEUE}`,
];

const IS_SHED = [
  found('var(txn.policy),field(1,|),set-var(txn.admitted)'),
  `!${FOLLOWS_LONG_POLL} { rand(${ADMITTED_SCALE}),sub(txn.admitted) ge 0 }`,
].join(' ');

/** A larger body does not fit into the buffer, and its unread part hides the end of the connection. */
const MAX_BUFFERED_BODY = 24_000;
const IS_SHED_UPLOAD = [
  `${HAS_QUEUE} { req.hdr_val(content-length) gt ${MAX_BUFFERED_BODY} }`,
  found('var(txn.policy),field(3,|),add(0),set-var(txn.uploads)'),
  `{ rand(${ADMITTED_SCALE}),sub(txn.uploads) ge 0 }`,
].join(' ');

/** Rejects and orders the requests. No other rule of a backend uses `deny`, so HAProxy's counter has only these requests. */
export const QUEUE_REQUEST_RULES = [
  `http-request deny ${reply(503, 'The service is overloaded.')} hdr retry-after 1 if ${IS_SHED} || ${IS_SHED_UPLOAD} || ${HAS_QUEUE} { queue ge ${MAX_WAITING} }`,
  `http-request lua.announce if ${HAS_QUEUE} { be_sess_rate le 2 }`,
  `http-request set-var(txn.order) date(0,ms),sub(txn.since) if ${found('var(txn.policy),field(2,|),add(0),set-var(txn.since)')} !${FOLLOWS_LONG_POLL}`,
  `http-request set-priority-class var(txn.order),div(${ORDER_PERIOD_MS}),mod(${ORDER_CLASSES}),add(1),neg`,
  `http-request set-priority-offset var(txn.order),mod(${ORDER_PERIOD_MS}),mul(-2)`,
  `http-request set-priority-class int(${FIRST_CLASS}) if ${HAS_QUEUE} ${FOLLOWS_LONG_POLL} || ${found('var(txn.uploads)')}`,
];

/**
 * Records when and to which task a request has left the queue. HAProxy evaluates the rule once it has a connection, and
 * again while another rule waits. It must precede the rule that counts `txn.attempt`, because a replay can be queued again.
 */
export const SENT_RULE = `tcp-response content set-var(txn.sent) date(0,ms) if ${[
  `!${IS_SENT}`,
  '{ var(txn.attempt) -m int eq 1 }',
]
  .map((each) => `${HAS_QUEUE} ${each} ${found('srv_name,set-var(txn.server)')}`)
  .join(' || ')}`;

/** These rules need `txn.start`, and run for every response. The connection's next request reads `sess.previous_ms`. */
export const QUEUE_RESPONSE_RULES = [
  'http-response set-var(txn.waited) var(txn.sent),sub(txn.start)',
  `http-response set-var(sess.previous_ms) date(0,ms),sub(txn.sent) if ${IS_SENT}`,
  `http-response lua.count-slow if ${IS_SENT} { var(sess.previous_ms) -m int gt ${SLOW_MS} }`,
];

/** Adds the time in the queue to `txn.latency`. */
export const QUEUE_LATENCY_RULE =
  'http-response set-var(txn.latency) var(txn.latency),add(txn.waited) if { var(txn.waited) -m int gt 0 }';

/**
 * Counts the events, and lifts the policies if shoald stops renewing them. The other scripts call the local
 * functions. Lua in HAProxy 2.6 cannot access a server that was added at run time, so the script uses the worker's socket.
 */
export const queueScript = (
  layout: Layout,
) => String.raw`local queues = Map.new("${layout.map('queues')}", Map._str)
local queue_events = {}
local function record_event(backend, event)
  local events = queue_events[backend] or {}
  queue_events[backend] = events
  events[event] = (events[event] or 0) + 1
end
local function record_left(backend)
  if queues:lookup(backend) then record_event(backend, "left") end
end
core.register_action("announce", { "http-req" }, function(txn)
  core.Debug("queue " .. txn.f:be_name())
end)
core.register_action("count-slow", { "http-res" }, function(txn)
  record_event(txn.f:be_name(), "slow " .. txn:get_var("txn.server"))
end)
core.register_cli({ "${TAKE_QUEUE.replace(' ', '", "')}" }, "${TAKE_QUEUE} BACKEND", function(applet, _, _, backend)
  local events, lines = queue_events[backend] or {}, {}
  queue_events[backend] = nil
  for event, count in pairs(events) do lines[#lines + 1] = count .. " " .. event .. "\n" end
  applet:send(table.concat(lines))
end)
local function ask_worker(command)
  local socket = core.tcp()
  local output = socket:connect("unix@${layout.workerSocket}") and socket:send(command .. "\n") and socket:receive("*a")
  socket:close()
  return output or error("cannot run " .. command)
end
local function lift_policies()
  local output = ask_worker("show info; show map ${layout.policies}")
  -- From the start of a reload, the socket leads to another worker.
  if not output:find("\nPid: " .. core.get_info().Pid .. "\n") then return end
  for backend in output:gmatch("0x%x+ (b%d+) ") do
    for server in ask_worker("show servers state " .. backend):gmatch("\n%d+ b%d+ %d+ (%S+)") do
      ask_worker("set maxconn server " .. backend .. "/" .. server .. " " .. (queues:lookup(backend) or ${NO_LIMIT}))
    end
    ask_worker("del map ${layout.policies} " .. backend)
  end
end
-- The remaining time, or nil while no task watches it. Counting steps makes it independent of changes of the clock.
local lease_ms
local function watch_lease()
  -- shoald can renew the lease while the policies are being lifted.
  while not (lease_ms <= 0 and pcall(lift_policies) and lease_ms <= 0) do
    core.msleep(${LEASE_STEP_MS})
    lease_ms = lease_ms - ${LEASE_STEP_MS}
  end
  lease_ms = nil
end
core.register_cli({ "${RENEW_POLICIES.replace(' ', '", "')}" }, "${RENEW_POLICIES}", function()
  local is_watched = lease_ms ~= nil
  lease_ms = ${LEASE_MS}
  if not is_watched then core.register_task(watch_lease) end
end)
`;
