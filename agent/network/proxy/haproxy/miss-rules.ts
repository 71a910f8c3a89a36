// Counts the requests that a client abandons or a task rejects. None of HAProxy's own counters separates them.

import { CLIENT_GROUPS, LATENCY_BOUNDS_MS } from '../../../../shared/model/http/latency.ts';
import { found } from './rule-syntax.ts';

/** Prints the counts since its previous call. `parseMisses` reads the output. */
export const TAKE_MISSES = 'take misses';

/**
 * An entry is updated when its request receives bytes. A rule cannot poll for the last byte instead, because a rule that
 * sleeps postpones the timeouts of HAProxy 2.6.
 */
export const UPLOADS_TABLE = 'stick-table type string len 36 size 16k expire 2m store bytes_in_cnt';
export const TRACK_UPLOAD_RULE = 'http-request track-sc2 var(txn.uploading) table uploads';

/** Returns the rules that set `txn.uploading` to a unique key, unless the request's body is known to be complete. */
export function uploadRules(condition = ''): string[] {
  const cases = [
    '{ req.hdr_val(content-length),sub(txn.buffered) gt 0 }',
    found('req.hdr(transfer-encoding)'),
    `{ fc_http_major eq 2 } !${found('req.hdr(content-length)')} !{ method GET HEAD OPTIONS DELETE }`,
  ];
  return [
    `http-request set-var(txn.buffered) req.body_len${condition && ` if ${condition}`}`,
    ...cases.map(
      (each) => `http-request set-var(txn.uploading) uuid if ${`${condition} ${each}`.trim()}`,
    ),
  ];
}

/** Shortens `txn.latency` to the time since the request's last byte, so that a slow upload is not a slow response. */
export const UPLOAD_LATENCY_RULE = `http-response lua.exclude-upload if ${found('var(txn.uploading)')}`;

/** The rules of every route's backend. `txn.start` stays set in a request that no task has answered. */
export const MISS_RULES = [
  'http-response unset-var(txn.start)',
  'http-response lua.count-rejected if { status 429 503 }',
  `http-after-response set-var(txn.reply) status if ${found('var(txn.start)')}`,
];

/**
 * Returns a frontend's directives. No rule runs if a client leaves while the proxy connects to a task, so the count is a
 * side effect of formatting the request's log line. No logger prints the structured data.
 */
export function missLogRules(hasAccessLog: boolean): string[] {
  // Without `txn.start`, the expression ends here. Lua's `core.now` drifts from the clock of `date`.
  const age = 'date(0,ms),sub(txn.start),set-var(txn.age)';
  // Requests on the direct path have only the address of their connection. The mask is that of the rate limit.
  const client = 'concat(|,txn.client),concat(|,sess.client),word(2,|),ipmask(32,64)';
  const values = [
    'backend',
    'age',
    'start',
    'received',
    'uploading',
    'reply',
    'queue',
    'sent',
    'server',
  ].map((name) => `concat(|,txn.${name})`);
  return [
    `log-format-sd %[${age},${client},${values.join(',')},lua.count-unanswered]`,
    // The logger's level discards every line. With `%B`, a line is formatted when the request has ended.
    ...(hasAccessLog
      ? []
      : ['log ring@holds format raw daemon emerg', 'log-format %B', 'option dontlog-normal']),
  ];
}

/** The size of `misses` depends only on the number of backends. The other scripts call the local functions. */
export const MISS_SCRIPT = String.raw`local wait_bounds = { ${LATENCY_BOUNDS_MS.slice(0, -1).join(', ')} }
local misses = {}
local function count_miss(backend, kind)
  local key = backend .. " " .. kind
  misses[key] = (misses[key] or 0) + 1
end
local function count_abandoned(backend, client, wait)
  local bucket = 0
  while bucket < #wait_bounds and wait > wait_bounds[bucket + 1] do bucket = bucket + 1 end
  -- The hash is FNV-1a. Nodes of different versions must compute the same group.
  local hash = 2166136261
  for index = 1, #client do hash = (hash ~ client:byte(index)) * 16777619 & 0xffffffff end
  count_miss(backend, "abandoned " .. bucket .. " " .. (hash ~ hash >> 16) % ${CLIENT_GROUPS})
end
-- Returns the milliseconds since the upload's last byte, or nil. The first releases of HAProxy 2.6 lack the converter.
local function upload_idle(txn)
  return txn.c.table_idle and txn.c:table_idle(txn:get_var("txn.uploading"), "uploads")
end
-- Records that the request is complete, and the time of its last byte. If that time is unknown, the wait is zero.
local function complete_upload(txn)
  if not txn:get_var("txn.uploading") then return end
  txn:set_var("txn.received", txn.f:date(-(upload_idle(txn) or 0), "ms"))
  txn:unset_var("txn.uploading")
end
core.register_action("exclude-upload", { "http-res" }, function(txn)
  local idle = upload_idle(txn)
  if idle and idle < tonumber(txn:get_var("txn.latency")) then txn:set_var("txn.latency", idle) end
end)
core.register_action("count-rejected", { "http-res" }, function(txn)
  count_miss(txn:get_var("txn.backend"), "rejected")
end)
core.register_converters("count-unanswered", function(values)
  local client, backend, age, start, received, uploading, reply, queue, sent, server =
    values:match("^(.-)|(.-)|(.-)|(.-)|(.-)|(.-)|(.-)|(.-)|(.-)|(.-)$")
  -- HAProxy replies with status 400 to some clients that have left, and counts that as a response.
  if reply == "400" then count_miss(backend, "unserved") end
  local now, has_left = tonumber(start) + tonumber(age), reply == "" or reply == "400"
  -- The queue accepts only the beginning of an upload, so a request that waits there need not be complete.
  local was_waiting = queue ~= "" and sent == ""
  local is_abandoned = has_left and (uploading == "" or was_waiting)
  if is_abandoned then count_abandoned(backend, client, now - (tonumber(received) or start)) end
  if is_abandoned and was_waiting then
    record_left(backend)
  elseif sent ~= "" and (is_abandoned or reply == "504") then
    record_event(backend, "abandoned " .. server)
  end
  return ""
end)
core.register_cli({ "${TAKE_MISSES.replace(' ', '", "')}" }, "${TAKE_MISSES}", function(applet)
  local taken, lines = misses, {}
  misses = {}
  for key, count in pairs(taken) do lines[#lines + 1] = count .. " " .. key .. "\n" end
  applet:send(table.concat(lines))
end)
`;
