// The rules that run while a request waits for its response: replays, the replies to failures, and quiet streams.

import { TRACK_UPLOAD_RULE, uploadRules } from './miss-rules.ts';
import { HAS_QUEUE, QUEUE_REQUEST_RULES, SENT_RULE } from './queue-rules.ts';
import { FIELDS, field, found } from './rule-syntax.ts';
import { type HaproxyVersion, isAtLeast } from './version.ts';

/** The response timeout of routes that take the direct path. */
export const DEFAULT_TIMEOUT_MS = 60_000;
/** Up to this request rate per backend, HAProxy keeps a copy of each safe request to resend it. That costs 15% more CPU. */
const MAX_REPLAY_RATE = 1000;
/** Maximum silence on an event stream or a gRPC stream. */
const STREAM_TIMEOUT = '24h';
/** HAProxy's timers and its date can differ by rounding. */
const CLOCK_SLACK_MS = 10;
const ACCEPTS_EVENTS = '{ req.fhdr(accept) -m sub text/event-stream }';
const IS_STREAM = found('var(txn.stream)');
const IS_REPLAYABLE = found('var(txn.attempt)');
const IS_BROKEN = '{ bc_err gt 0 }';

export const BAD_GATEWAY = 'The service closed the connection or sent an invalid response.';
export const GATEWAY_TIMEOUT = 'The service did not respond in time.';

/** Older versions cannot change a timeout once the request has been sent. */
const canExtendTimeouts = (haproxy: HaproxyVersion) => isAtLeast(haproxy, '2.9');
const hasEarlyErrors = (haproxy: HaproxyVersion) => isAtLeast(haproxy, '3.2');

/** Returns rules for every route's backend. They need the variable `txn.rate`. */
export function responseRules(haproxy: HaproxyVersion): string[] {
  return [
    'http-request set-var(txn.start) date(0,ms)',
    SENT_RULE,
    ...replayRules(),
    ...earlyErrorRules(haproxy),
    // A GET on the direct path needs no further request rule, unless its route has a queue.
    `http-request allow if { method GET } !${HAS_QUEUE} !${found('var(txn.route)')} !${found('req.hdr(content-length)')}${canExtendTimeouts(haproxy) ? '' : ` !${ACCEPTS_EVENTS}`}`,
    ...QUEUE_REQUEST_RULES,
    // `no-response` does not run after an interim response of the task, so the proxy sends 100 Continue itself.
    // The first request of an HTTP/1.1 connection does not need that action, because it gets a new connection to the task.
    `http-request wait-for-body time 5m at-least 1 if ${found('req.hdr(expect)')} !{ http_first_req } { req.hdr_names -m sub content-length transfer-encoding }`,
    ...(canExtendTimeouts(haproxy) ? timeoutRulesByResponse() : timeoutRulesByRequest()),
    ...uploadRules(),
    TRACK_UPLOAD_RULE,
    'tcp-response inspect-delay 24d',
  ];
}

/**
 * HAProxy replays the first attempt of a safe request, and `no-response` ends the second. The request can be what
 * crashed the task, so it reaches at most two tasks.
 */
function replayRules(): string[] {
  const exceptions = [
    `{ var(txn.rate) -m int gt ${MAX_REPLAY_RATE} }`,
    '!{ method GET HEAD OPTIONS }',
    '{ req.body_size gt 0 }',
    found('req.hdr(transfer-encoding)'),
  ];
  return [
    `http-request set-var(txn.attempt) int(0) unless ${exceptions.join(' || ')}`,
    `http-request disable-l7-retry unless ${IS_REPLAYABLE}`,
    'tcp-response content accept if { var(txn.attempt),add(1),set-var(txn.attempt) -m int eq 1 }',
  ];
}

/**
 * If a new connection breaks before HAProxy 3.2 has noticed that it is established, a rule that waits for the response
 * never resumes, and the client gets no reply. Without such a rule, HAProxy sends status 502, or the response if the
 * task has sent one. It would also replay a request again, so `noResponseRule` ends those requests.
 */
function earlyErrorRules(haproxy: HaproxyVersion): string[] {
  return hasEarlyErrors(haproxy)
    ? [`tcp-response content accept if ${IS_BROKEN} !${IS_REPLAYABLE} !{ bc_reused }`]
    : [];
}

function timeoutRulesByResponse(): string[] {
  return [
    `http-request set-timeout server ${field('timeout')}`,
    `http-response set-var(txn.stream) bool(1) if { res.fhdr(content-type) -m beg text/event-stream application/grpc }`,
    `http-response set-timeout server ${STREAM_TIMEOUT} if ${IS_STREAM}`,
    `http-response set-timeout client ${STREAM_TIMEOUT} if ${IS_STREAM}`,
  ];
}

/** Extends the timeout in advance. `await-response` then enforces the route's timeout until the headers arrive. */
function timeoutRulesByRequest(): string[] {
  return [
    `http-request set-var(txn.stream) uuid if ${ACCEPTS_EVENTS} || { req.fhdr(content-type) -m beg application/grpc }`,
    `http-request set-timeout server ${field('timeout')}`,
    `http-request set-timeout server ${STREAM_TIMEOUT} if ${IS_STREAM}`,
    // These versions cannot replay a request for which a response rule has waited.
    `http-request unset-var(txn.attempt) if ${IS_STREAM}`,
    `http-request disable-l7-retry if ${IS_STREAM}`,
    `http-request track-sc2 var(txn.stream) table streams if ${IS_STREAM}`,
    `tcp-response content lua.await-response if ${IS_STREAM}`,
  ];
}

/** The status in the access log of a request whose client left while it waited in the proxy. nginx uses the same. */
export const CLIENT_LEFT = 499;
/** A request of this size cannot have filled its buffer, which also stops the input. */
const SMALL_REQUEST_BYTES = 16_384;

/** HAProxy aborts a waiting Lua action when the client leaves. This rule keeps that from counting as the route's error. */
export const abandonedRule = (condition: string) =>
  `http-request lua.end-if-abandoned if ${condition}`;

/** Every backend needs its own copy, because HAProxy skips a rule of the defaults that has waited for data once. */
export const noResponseRule = (haproxy: HaproxyVersion) =>
  `tcp-response content lua.no-response if ${hasEarlyErrors(haproxy) ? `${IS_BROKEN} ${IS_REPLAYABLE} || ` : ''}!${found('status')}`;

/**
 * `no-response` runs if the task's connection ends without a response. On a reused connection, HAProxy would close the
 * client's connection or send REFUSED_STREAM, which makes clients repeat even a POST, and would not count the request.
 * The action also runs if a client leaves, but only after a complete request.
 */
export const RESPONSE_SCRIPT = String.raw`local function fail(txn, status, text)
  txn:done({ status = status, headers = { ["content-type"] = { "text/plain" } }, body = text .. "\n" })
end
local function timeout_of(txn)
  local route = txn:get_var("txn.route")
  return route and tonumber(txn.c:field(route, ${FIELDS.indexOf('timeout') + 1}, "|") or "") or ${DEFAULT_TIMEOUT_MS}
end
core.register_action("no-response", { "tcp-res" }, function(txn)
  local has_client_left = not txn.req:may_recv() and txn.req:input() + txn.req:output() == 0
  if has_client_left then complete_upload(txn) end
  if has_client_left or txn.f:status() then return act.CONTINUE end
  local elapsed = txn.f:date(0, "ms") - (txn:get_var("txn.sent") or txn:get_var("txn.start"))
  if elapsed + ${CLOCK_SLACK_MS} < timeout_of(txn) then return fail(txn, 502, "${BAD_GATEWAY}") end
  complete_upload(txn)
  fail(txn, 504, "${GATEWAY_TIMEOUT}")
end)
core.register_action("end-if-abandoned", { "http-req" }, function(txn)
  if txn.req:may_recv() or txn.req:input() >= ${SMALL_REQUEST_BYTES} then return end
  local received = txn:get_var("txn.received")
  if received and not txn:get_var("txn.uploading") then
    local client = txn.c:ipmask(txn:get_var("txn.client"), 32, 64)
    count_abandoned(txn:get_var("txn.backend"), client, txn.f:date(0, "ms") - received)
    record_left(txn:get_var("txn.backend"))
  end
  txn:done({ status = ${CLIENT_LEFT} })
end)
core.register_action("await-response", { "tcp-res" }, function(txn)
  if txn.f:status() or not txn.res:may_recv() then return act.CONTINUE end
  local now = txn.f:date(0, "ms")
  local uploaded = txn.f:sc2_bytes_in_rate() or 0
  if not txn:get_var("txn.deadline") or uploaded > txn:get_var("txn.uploaded") then
    txn:set_var("txn.deadline", now + timeout_of(txn))
  end
  txn:set_var("txn.uploaded", uploaded)
  local left = txn:get_var("txn.deadline") - now
  if left <= 0 then return fail(txn, 504, "${GATEWAY_TIMEOUT}") end
  act.wake_time(math.min(left, timeout_of(txn) // 4 + 1, 1000))
  return act.YIELD
end)
`;
