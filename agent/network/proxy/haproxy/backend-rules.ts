import { LATENCY_BOUNDS_MS } from '../../../../shared/model/http/latency.ts';
import type { RuleEffect } from './effect.ts';
import { AUTH_FAILURE_RULE } from './forward-auth-rules.ts';
import type { Layout } from './layout.ts';
import { MISS_RULES, UPLOAD_LATENCY_RULE } from './miss-rules.ts';
import { QUEUE_LATENCY_RULE, QUEUE_RESPONSE_RULES, queueLookupRules } from './queue-rules.ts';
import { DEFAULT_TIMEOUT_MS, responseRules } from './response-rules.ts';
import { found } from './rule-syntax.ts';
import { COOKIE } from './task-rules.ts';
import type { HaproxyVersion } from './version.ts';

/** Maximum number of latencies that are recorded per second and backend. Above this rate, requests are chosen at random. */
export const TIMED_PER_SECOND = 200;

/**
 * A server that is added at run time has no defaults, and reuses no connection without `pool-max-conn`. The short delay
 * closes idle connections before the tasks do, and soon after a task is removed.
 */
export const SERVER_OPTIONS = 'pool-max-conn -1 pool-purge-delay 1s';

/** The beginnings of the content types of static files. */
const STATIC_TYPES =
  'image/ font/ audio/ video/ text/css text/javascript application/javascript application/wasm';

/** `backendRules` and `holdRules` read the value. */
export const TIMEOUT: RuleEffect = {
  kind: 'rules',
  encode: ({ timeoutMs }) => (timeoutMs === DEFAULT_TIMEOUT_MS ? undefined : { value: timeoutMs }),
  rules: {},
};

/** The rules of every route's backend. The table `activity` lists the backends in use and counts their latencies and static files. */
export const backendRules = (layout: Layout, haproxy: HaproxyVersion) => [
  'http-request set-var(txn.rate) be_sess_rate',
  ...queueLookupRules(layout),
  `http-request track-sc0 be_name table activity if { rand(1000),mul(txn.rate) lt ${1000 * TIMED_PER_SECOND} }`,
  AUTH_FAILURE_RULE,
  ...responseRules(haproxy),
  // An HTTP/2 client can end its stream short of its Content-Length after an early response. HAProxy would then reuse
  // the task's connection, and the task would read the next client's request as the rest of the body.
  'http-request set-header connection close if { fc_http_major eq 2 } { req.hdr_val(content-length) gt 0 }',
  `http-response add-header set-cookie "${COOKIE}=%s; Path=%[var(txn.cookie)]; HttpOnly; SameSite=Lax" if ${found('var(txn.cookie)')} !{ srv_name,strcmp(txn.task) eq 0 }`,
  ...QUEUE_RESPONSE_RULES,
  ...MISS_RULES,
  'http-response allow unless { sc0_tracked }',
  'http-response set-var-fmt(txn.latency) %Tr',
  UPLOAD_LATENCY_RULE,
  `http-response set-var(txn.file) int(1) if { status 304 } || { status 200 206 } { res.fhdr(content-type) -m beg ${STATIC_TYPES} }`,
  QUEUE_LATENCY_RULE,
  `http-response set-var(txn.bucket) var(txn.latency),map_int(${layout.buckets},0)`,
  'http-response track-sc1 be_name,concat(/,txn.bucket) table activity',
  `http-response sc-inc-gpc0(1) if ${found('var(txn.file)')}`,
];

/** Maps ranges of milliseconds to the index of their bucket. */
export const BUCKET_MAP = LATENCY_BOUNDS_MS.map(
  (bound, index) => `0:${index === LATENCY_BOUNDS_MS.length - 1 ? '' : bound} ${index}\n`,
).join('');
