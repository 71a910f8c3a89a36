// The rules that process a request. They are the same for every cluster state, and read the routes from maps.

import { LATENCY_BOUNDS_MS } from '../../../../shared/model/http/latency.ts';
import type { Layout } from './layout.ts';
import { BY_PATH, FIELDS, FLAGS, SHARE_SCALE } from './route-entries.ts';

export type Frontend = 'http' | 'https' | 'relay';

const ACME_PATH = '/.well-known/acme-challenge/';
const COOKIE = 'shoal-task';
const MAX_HELD_PER_ROUTE = 1000;
const MAX_HOLD_MS = 600_000;
/** Maximum size of a request, with its headers, whose body has no declared length. It must fit into one buffer. */
const MAX_UNDECLARED_BYTES = 12_288;
const MAX_FAILED_LOGINS = 20;
const MAX_TRUSTED_HOPS = 3;
/** Maximum number of latencies that are recorded per second and backend. Above this rate, requests are chosen at random. */
const TIMED_PER_SECOND = 200;
/** Up to this request rate per backend, HAProxy keeps a copy of each safe request to resend it. That costs 15% more CPU. */
const MAX_REPLAY_RATE = 1000;

/**
 * A server that is added at run time has no defaults, and reuses no connection without `pool-max-conn`. The short delay
 * closes idle connections before the tasks do, and soon after a task is removed.
 */
export const SERVER_OPTIONS = 'pool-max-conn -1 pool-purge-delay 1s';

const found = (sample: string) => `{ ${sample} -m found }`;
const field = (name: (typeof FIELDS)[number], route = 'var(txn.route)') =>
  `${route},field(${FIELDS.indexOf(name) + 1},|)`;
const has = (flag: keyof typeof FLAGS) => `{ var(txn.flags) -m sub ${FLAGS[flag]} }`;
const reply = (status: number, text: string) =>
  `status ${status} content-type text/plain string "${text}\\n"`;
const reject = (status: number, text: string) => `http-request return ${reply(status, text)}`;

/** Replaces HAProxy's HTML pages. */
export const ERROR_PAGES = [
  `http-error ${reply(502, 'The service closed the connection or sent an invalid response.')}`,
  `http-error ${reply(503, 'The service has no task that is ready.')}`,
  `http-error ${reply(504, 'The service did not respond in time.')}`,
];

export function frontendRules(frontend: Frontend, layout: Layout): string[] {
  return [
    // In a relayed request, the previous worker has set the forwarding headers.
    ...(frontend === 'relay' ? [] : clientRules(frontend, layout)),
    // After a reload, this worker's state is stale. It passes new requests on open connections to its successor.
    'http-request allow if { stopping }',
    ...challengeRules(layout),
    ...routingRules(layout),
    `http-request redirect location https://%[var(txn.host)]%[str(https-port),map(${layout.map('settings')})]%[pathq] code 308 if ${has('redirect')} !{ req.hdr(x-forwarded-proto) -m str https }`,
    `http-request allow if { var(txn.flags) -m str -- - -${FLAGS.redirect} }`,
    'http-request set-var(txn.client) req.hdr_ip(x-forwarded-for)',
    ...allowListRules(layout),
    ...loginRules(),
    `http-request set-var(txn.owner) var(txn.backend),map(${layout.map('owners')})`,
    ...bodyRules(),
    ...holdRules(),
    // If the route was removed while the request waited, its backend can belong to another route by now.
    `http-request set-var(txn.stale) bool(1) unless { var(txn.backend),map(${layout.map('owners')}),strcmp(txn.owner) eq 0 }`,
    ...taskRules(layout),
    `use_backend %[var(txn.backend)] unless { stopping } || ${found('var(txn.stale)')}`,
    `use_backend relay-h2 if { fc_http_major eq 2 } !${found('req.hdr(upgrade)')}`,
    'default_backend relay-h1',
  ];
}

/** Sets the forwarding headers, and finishes the requests that take the direct path. */
function clientRules(scheme: 'http' | 'https', layout: Layout): string[] {
  const isPeer = (sample: string, map: 'header-peers' | 'protocol-peers') =>
    found(`${sample},map_ip(${layout.map(map)})`);
  const trusted = found('var(sess.trusted)');
  const hops = Array.from(
    { length: MAX_TRUSTED_HOPS },
    (_, hop) =>
      `http-request set-var(txn.client) req.hdr_ip(x-forwarded-for,-${hop + 1}) if ${trusted} ${isPeer('var(txn.client)', 'header-peers')}`,
  );
  const forward = (client: string, proto: string, condition: string) => [
    `http-request add-header x-forwarded-for ${client}${condition}`,
    `http-request add-header x-forwarded-proto ${proto}${condition}`,
    `http-request add-header x-forwarded-host %[req.fhdr(host)]${condition}`,
  ];
  const direct = '{ var(txn.backend) -m beg b }';
  // `base` is the first Host header and the path. With a port, it matches no route, and the general rules apply.
  const route = `base,concat(/),map_beg(${layout.map('routes')})`;
  const hasOneSpelling = `{ path -m reg '^(/[a-z0-9_-][a-z0-9_.-]*)*/?$' } { req.hdr_cnt(host) eq 1 }`;
  const supplied = '{ req.hdr_names -m sub forwarded real-ip real_ip }';
  const invalidPort = `{ req.fhdr(host),field(2,:,0) -m reg '\\D' }`;
  return [
    `tcp-request connection expect-proxy layer4 if ${isPeer('src', 'protocol-peers')}`,
    `tcp-request session set-var(sess.trusted) bool(1) if ${isPeer('src', 'header-peers')}`,
    'tcp-request session set-var-fmt(sess.client) %[src]',
    `http-request set-var(txn.backend) req.fhdr(host),field(1,:),map(${layout.map(`direct-${scheme}`)}) unless ${supplied} || ${invalidPort} || ${found('req.hdr(upgrade)')} || { path_beg ${ACME_PATH} }`,
    `http-request set-var(txn.backend) ${field(`direct-${scheme}`, route)} if { var(txn.backend) -m str ${BY_PATH} } ${hasOneSpelling}`,
    ...forward('%[var(sess.client)]', scheme, ` if ${direct}`),
    `http-request allow if ${direct}`,

    'http-request set-var(txn.client) src',
    ...hops,
    `http-request set-var(txn.scheme) req.hdr(x-forwarded-proto,-1),lower if ${trusted} { req.hdr(x-forwarded-proto,-1) -i -m str http https }`,
    // After an upgrade to HTTP/2, the client could send the task requests that no rule checks.
    'http-request del-header upgrade if { req.fhdr(upgrade) -i -m sub h2 }',
    // Some servers treat underscores in header names as dashes.
    `http-request del-header ^(forwarded|x[-_]forwarded[-_].*|x[-_]real[-_]ip)$ -m reg if ${supplied}`,
    ...forward('%[var(txn.client)]', `%[var(txn.scheme,${scheme})]`, ''),
  ];
}

function challengeRules(layout: Layout): string[] {
  const isChallenge = `{ path_beg ${ACME_PATH} }`;
  const answer = `path,bytes(${ACME_PATH.length}),map(${layout.map('challenges')})`;
  return [
    `http-request return status 200 content-type text/plain lf-string %[${answer}] if ${isChallenge} ${found(answer)}`,
    `${reject(404, 'No such challenge is pending.')} if ${isChallenge}`,
  ];
}

function routingRules(layout: Layout): string[] {
  const hosts = `map(${layout.map('hosts')})`;
  const guards = `map_beg(${layout.map('guards')})`;
  const ambiguous = reject(400, 'The path is ambiguous.');
  const suspect = found('var(txn.suspect)');
  return [
    `http-request set-var(txn.host) req.fhdr(host),lower,field(1,:),rtrim(.) if { req.fhdr(host) -m reg '^[\\w.-]+(:\\d*)?$' }`,
    `http-request set-var(txn.site) var(txn.host),${hosts}`,
    `http-request set-var(txn.site) var(txn.host),regsub(^[^.]+,*),${hosts} unless ${found('var(txn.site)')}`,
    'http-request set-var(txn.path) path',
    `http-request set-var(txn.route) var(txn.site),concat(,txn.path,/),map_beg(${layout.map('routes')}) if ${found('var(txn.path)')}`,
    `${reject(404, 'No route matches this host name and path.')} unless ${found('var(txn.route)')}`,

    // If a host name has several routes, a task could interpret an unusual path as belonging to another route.
    `http-request set-var(txn.suspect) var(txn.site),concat(/),${guards} if { path -m reg '[^a-z0-9/_.-]|/[/.]' } || { var(txn.site),concat(,txn.path,/),${guards} -m reg [A-Z] }`,
    `http-request set-var(txn.decoded) path,url_dec if ${suspect}`,
    `${ambiguous} if ${suspect} !${found('var(txn.decoded)')} || ${suspect} { path -i -m reg '%00|;[^/]*(%2f|%5c|\\x5c)' }`,
    `http-request set-var(txn.decoded) 'var(txn.decoded),lower,concat(/),regsub("\\x5c",/,g),regsub("[;?#][^/]*",,g),regsub(/+,/,g)' if ${suspect}`,
    `${ambiguous} if ${suspect} { var(txn.decoded) -m sub /./ /../ }`,
    // The path as sent must start with one of the spellings of the guarded prefix that the decoded path has.
    `${ambiguous} if ${suspect} !{ 'var(txn.site),concat(,txn.decoded),${guards},concat(|,txn.path,/)' -m reg '^([^|]*,)?(?<prefix>/[^,|]*)(,[^|]*)?[|]\\k<prefix>' }`,

    `http-request set-var(txn.backend) ${field('backend')}`,
    `http-request set-var(txn.flags) ${field('flags')}`,
  ];
}

function allowListRules(layout: Layout): string[] {
  const key = `%[${field('allowList')}]/%[var(txn.client),hex,length]/%[var(txn.client),hex]`;
  return [
    `http-request set-var-fmt(txn.address) ${key} if ${has('allowList')}`,
    `${reject(403, 'Your address is not allowed to use this route.')} if ${has('allowList')} !${found(`var(txn.address),map_beg(${layout.map('allowed')})`)}`,
  ];
}

/**
 * All routes share one user list, whose names start with the realm. Successful logins are cached and failed ones are
 * limited, because verifying a hash blocks a thread.
 */
function loginRules(): string[] {
  const pending = found('var(txn.login)');
  const valid = found('var(txn.valid)');
  const unauthorized = `${reject(401, 'This route requires authentication.')} hdr www-authenticate 'Basic realm="Restricted", charset="UTF-8"'`;
  const fingerprint = 'var(txn.login),sha2(256)';
  // One IPv6 client can use all addresses of a /64 network.
  const source = 'var(txn.client),ipmask(32,64)';
  return [
    `${unauthorized} if ${has('login')} !{ http_auth_type -m str Basic }`,
    `http-request set-var-fmt(txn.login) %[${field('realm')}]-%[http_auth_user,hex]:%[http_auth_pass] if ${has('login')}`,
    `${unauthorized} if ${has('login')} !${pending}`,
    `http-request unset-var(txn.login) if ${pending} { ${fingerprint},in_table(logins) }`,
    `${reject(429, 'Too many failed logins. Try again later.')} if ${pending} { ${source},table_http_req_rate(failed-logins) ge ${MAX_FAILED_LOGINS} }`,
    `http-request set-var(txn.authorization) req.fhdr(authorization,1) if ${pending}`,
    `http-request set-header authorization "Basic %[var(txn.login),base64]" if ${pending}`,
    `http-request set-var(txn.valid) bool(1) if ${pending} { http_auth(users) }`,
    `http-request track-sc1 ${source} table failed-logins if ${pending} !${valid}`,
    `${unauthorized} if ${pending} !${valid}`,
    `http-request track-sc1 ${fingerprint} table logins if ${valid}`,
    `http-request set-header authorization %[var(txn.authorization)] if ${valid}`,
  ];
}

/** HAProxy cannot count a body while it streams, so a body without a declared length must fit into its buffer. */
function bodyRules(): string[] {
  const undeclared = found('var(txn.undeclared)');
  const tooLarge = reject(413, 'The request body is too large.');
  const isGrpc = `${has('grpc')} { req.hdr(content-type) -m beg application/grpc }`;
  const isWebSocket = `{ fc_http_major eq 2 } ${found('req.hdr(upgrade)')}`;
  const declared = found('req.hdr(content-length)');
  return [
    `http-request set-var(txn.limit) ${field('maxBodyBytes')} if ${has('maxBody')}`,
    `${tooLarge} if ${has('maxBody')} { req.hdr_val(content-length),sub(txn.limit) gt 0 }`,
    `http-request set-var(txn.undeclared) req.hdrs,length unless !${has('maxBody')} || ${declared} || ${isGrpc} || ${isWebSocket}`,
    `http-request wait-for-body time 30s if ${undeclared}`,
    `${tooLarge} if ${undeclared} { req.body_len,sub(txn.limit) gt 0 }`,
    `${reject(411, 'This route limits the size of request bodies. Send a Content-Length header.')} if ${undeclared} { req.body_len,add(txn.undeclared) gt ${MAX_UNDECLARED_BYTES} }`,
  ];
}

function holdRules(): string[] {
  return [
    `http-request track-sc2 var(txn.backend) table held if ${has('hold')}`,
    `http-request set-var(txn.patience) ${field('timeoutMs')} if ${has('hold')}`,
    `http-request lua.hold if ${has('hold')} { sc2_conn_cur le ${MAX_HELD_PER_ROUTE} }`,
  ];
}

/** Waits for the backend's first server, a reload or the route's removal. The message wakes shoald, and the polling slows as more requests wait. */
export const holdScript = (
  layout: Layout,
) => `local owners = Map.new("${layout.map('owners')}", Map._str)
core.register_action("hold", { "http-req" }, function(txn)
  local backend = txn:get_var("txn.backend")
  local deadline = txn.f:date(0, "ms") + math.min(tonumber(txn:get_var("txn.patience")), ${MAX_HOLD_MS})
  core.Debug("held")
  while txn.c:nbsrv(backend) == 0 and txn.f:date(0, "ms") < deadline do
    local stopping = txn.f:stopping()
    if stopping == true or stopping == 1 then return end
    if owners:lookup(backend) ~= txn:get_var("txn.owner") then return end
    core.msleep(4 + txn.f:sc2_conn_cur() // 20)
  end
end)
`;

/** Chooses between the canary and the other tasks, and reads the cookie of a sticky route. */
function taskRules(layout: Layout): string[] {
  const task = found('var(txn.task)');
  const isCanaryTask = found(
    `${field('canaryBackend')},concat(/,txn.task),map(${layout.map('canaries')})`,
  );
  return [
    // Clients send the cookie with the longest path first.
    `http-request set-var(txn.task) 'req.fhdr(cookie),regsub("^.*?${COOKIE}=(\\w*).*$","\\1")' if ${has('sticky')} ${found(`req.cook(${COOKIE})`)}`,
    `http-request set-var(txn.cookie) ${field('path')} if ${has('sticky')}`,
    `http-request set-var(txn.share) ${field('canaryShare')} if ${has('canary')}`,
    `http-request set-var(txn.backend) ${field('canaryBackend')} if ${has('canary')} ${task} ${isCanaryTask} || ${has('canary')} !${task} { rand(${SHARE_SCALE}),sub(txn.share) lt 0 }`,
  ];
}

/** The rules of every route's backend. The table `activity` lists the backends in use and counts their latencies. */
export const backendRules = (layout: Layout) => [
  'http-request set-var(req.rate) be_sess_rate',
  `http-request disable-l7-retry if { var(req.rate) -m int gt ${MAX_REPLAY_RATE} } || !{ method GET HEAD OPTIONS }`,
  // An HTTP/2 client can end its stream short of its Content-Length after an early response. HAProxy would then reuse
  // the task's connection, and the task would read the next client's request as the rest of the body.
  'http-request set-header connection close if { fc_http_major eq 2 } { req.hdr_val(content-length) gt 0 }',
  `http-request set-timeout server ${field('timeoutMs')}`,
  `http-request track-sc0 be_name table activity if { rand(1000),mul(req.rate) lt ${1000 * TIMED_PER_SECOND} }`,
  `http-response add-header set-cookie "${COOKIE}=%s; Path=%[var(txn.cookie)]; HttpOnly; SameSite=Lax" if ${found('var(txn.cookie)')} !{ srv_name,strcmp(txn.task) eq 0 }`,
  'http-response allow unless { sc0_tracked }',
  'http-response set-var-fmt(txn.latency) %Tr',
  `http-response set-var(txn.bucket) var(txn.latency),map_int(${layout.buckets},0)`,
  'http-response track-sc1 be_name,concat(/,txn.bucket) table activity',
];

/** Maps ranges of milliseconds to the index of their bucket. */
export const BUCKET_MAP = LATENCY_BOUNDS_MS.map(
  (bound, index) => `0:${index === LATENCY_BOUNDS_MS.length - 1 ? '' : bound} ${index}\n`,
).join('');
