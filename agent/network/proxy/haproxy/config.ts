import {
  ACCESS_LOG_GLOBALS,
  ACCESS_LOG_KEY,
  accessLogBackendRules,
  accessLogRules,
} from './access-log.ts';
import { backendNames, isCompressing } from './backend-pool.ts';
import { BUCKET_MAP, backendRules, SERVER_OPTIONS } from './backend-rules.ts';
import {
  certificateLists,
  certificateOptions,
  DEFAULT_CERTIFICATE,
  defaultCertificateOf,
} from './certificate-list.ts';
import { COMPRESSION_DIRECTIVES } from './compression-rules.ts';
import { authFrontendRules } from './forward-auth-rules.ts';
import { INTERNAL_TIMEOUTS } from './internal-rules.ts';
import type { Layout } from './layout.ts';
import { missLogRules, UPLOADS_TABLE } from './miss-rules.ts';
import { PROBE_BACKEND_RULES, probeFrontendRules } from './probe.ts';
import { limitOptions, QUEUE_TIMEOUT } from './queue-rules.ts';
import { DEFAULT_TIMEOUT_MS, noResponseRule } from './response-rules.ts';
import { ERROR_PAGES, frontendRules, luaScript } from './rules.ts';
import { MAX_FILES, shareRule } from './share-rules.ts';
import { backendOf, MAPS, type Tables } from './tables.ts';
import type { ProxyProcess } from './types.ts';
import { type HaproxyVersion, isAtLeast } from './version.ts';

export type ProcessOptions = Readonly<{
  layout: Layout;
  listeners: ProxyProcess['listeners'];
  threads: number;
  /** Set if the host allows fewer than `MAX_FILES` descriptors. */
  maxFiles?: number | undefined;
  /** The version that loads the configuration. */
  haproxy: HaproxyVersion;
}>;

const UPLOAD_WINDOW_BYTES = 4 * 2 ** 20;

/** Entries of the table `activity` expire after this time without a request. */
export const ACTIVITY_EXPIRY_MS = 15_000;

/** Returns the part of the configuration that does not depend on the routes. */
export function baseConfig(
  { layout, listeners, threads, haproxy, maxFiles = MAX_FILES }: ProcessOptions,
  hasDefaultCertificate = false,
  hasAccessLog = false,
): string {
  const logging = (directives: readonly string[]) => (hasAccessLog ? directives : []);
  // Older versions can present a truncated response as complete over HTTP/2. Host names with h2c routes offer it anyway.
  const protocols = isAtLeast(haproxy, '3.0') ? 'h2,http/1.1' : 'http/1.1';
  const tls = `ssl ${certificateOptions(layout, hasDefaultCertificate)} alpn ${protocols}`;
  const relay = `server successor unix@${layout.relaySocket} pool-max-conn 0`;
  // The PROXY protocol passes on the address that selects the route.
  const relayCall = `server successor unix@${layout.callsSocket} pool-max-conn 0 send-proxy-v2`;
  // HAProxy warns about a frontend without a listener.
  const binds = (frontend: 'http' | 'https') =>
    listeners[frontend].length === 0
      ? [`bind unix@${layout.unusedSocket(frontend)} mode 600`]
      : listeners[frontend].map((fd) => `bind fd@${fd}`);
  return [
    section('global', [
      `nbthread ${threads}`,
      `fd-hard-limit ${maxFiles}`,
      // The patterns are short or in trees, so a cache of results costs more than it saves.
      'tune.pattern.cache-size 0',
      // Each buffer reserves `maxrewrite` for the headers that rules add. Without the space, they would be dropped.
      'tune.bufsize 32768',
      'tune.maxrewrite 8192',
      // HAProxy 3.2 pauses a request after 50 rules. If a Lua action has slept before, the worker then loops forever.
      ...(isAtLeast(haproxy, '3.2') ? ['tune.max-rules-at-once 10000'] : []),
      'tune.http.maxhdr 256',
      // The default cache of a thread holds too few buffers of this size.
      ...(isAtLeast(haproxy, '2.8') ? ['tune.memory.hot-size 4194304'] : []),
      // An upload over HTTP/2 sends at most one window per round trip.
      `tune.h2${isAtLeast(haproxy, '2.8') ? '.fe' : ''}.initial-window-size ${UPLOAD_WINDOW_BYTES}`,
      `stats socket ${layout.workerSocket} mode 600 level admin`,
      'stats timeout 24d',
      'log ring@holds format raw daemon debug debug',
      ...logging(ACCESS_LOG_GLOBALS),
      `lua-load ${layout.script}`,
      // Nothing uses HAProxy's own HTTP client, which would parse all of the system's root certificates at each start and reload.
      'httpclient.ssl.verify none',
      'ssl-default-bind-options ssl-min-ver TLSv1.2',
      'ssl-default-bind-ciphers ECDHE+AESGCM:ECDHE+CHACHA20',
    ]),
    section('ring holds', ['size 16384']),
    section('defaults clients', [
      'mode http',
      'timeout http-request 10s',
      // Longer than the 60 s for which common load balancers reuse an idle connection.
      'timeout http-keep-alive 75s',
      'timeout client 5m',
      'timeout client-fin 30s',
      'option clitcpka',
      'option idle-close-on-response',
      // HAProxy 2.6.12 reads this option before it has chosen a backend, so the frontends must inherit it too.
      ...(isAtLeast(haproxy, '2.8') ? [] : ['option abortonclose']),
      // Without this option, the tables `streams` and `uploads` do not see the progress of an upload.
      'option contstats',
      ...ERROR_PAGES,
    ]),
    section('frontend http', [
      ...binds('http'),
      ...logging(accessLogRules('http', layout)),
      ...missLogRules(hasAccessLog),
      ...frontendRules('http', layout),
    ]),
    section('frontend https', [
      ...binds('https').map((bind) => `${bind} ${tls}`),
      ...logging(accessLogRules('https', layout)),
      ...missLogRules(hasAccessLog),
      ...frontendRules('https', layout),
    ]),
    section('frontend relay', [
      `bind unix@${layout.relaySocket} mode 600`,
      ...logging(accessLogRules('relay', layout)),
      ...missLogRules(hasAccessLog),
      ...frontendRules('relay', layout),
    ]),
    section('frontend internal', [
      `bind ${listeners.internal}`,
      `bind unix@${layout.callsSocket} mode 600 accept-proxy`,
      ...INTERNAL_TIMEOUTS,
      ...logging(accessLogRules('internal', layout)),
      ...missLogRules(hasAccessLog),
      ...frontendRules('internal', layout),
    ]),
    section('frontend auth', [
      `bind unix@${layout.authSocket} mode 600`,
      ...missLogRules(false),
      ...authFrontendRules(layout),
    ]),
    section('frontend probes', probeFrontendRules(layout)),
    section('defaults internal', [
      'mode http',
      'timeout connect 10s',
      'timeout server 24h',
      'option abortonclose',
    ]),
    section('backend relay-h1', [relay]),
    section('backend relay-h2', [`${relay} proto h2`]),
    section('backend relay-internal-h1', [relayCall]),
    section('backend relay-internal-h2', [`${relayCall} proto h2`]),
    section('backend probe', PROBE_BACKEND_RULES),
    section('backend activity', [
      `stick-table type string len 16 size 256k expire ${ACTIVITY_EXPIRY_MS}ms store gpc0,conn_cnt,http_fail_cnt`,
    ]),
    section('backend held', [
      'stick-table type string len 16 size 64k expire 1m store gpc0,conn_cnt,conn_cur',
    ]),
    // Within the rate's long period, the rate is the number of bytes that a request has sent.
    section('backend streams', [
      'stick-table type string len 36 size 64k expire 1s store bytes_in_rate(24h)',
    ]),
    section('backend uploads', [UPLOADS_TABLE]),
    section('backend logins', ['stick-table type binary len 32 size 16k expire 10m']),
    section('backend failed-logins', [
      'stick-table type ipv6 size 64k expire 1m store http_req_rate(10s)',
    ]),
    // HAProxy loads only the maps that a rule refers to.
    section(
      'backend state',
      [layout.map('certificates'), layout.map('http2'), layout.loaded].map(
        (path) => `http-request set-var(txn.unused) str(),map(${path})`,
      ),
    ),
    section('defaults routes', [
      'mode http',
      'balance leastconn',
      'timeout connect 500ms',
      `timeout queue ${QUEUE_TIMEOUT}`,
      `timeout server ${DEFAULT_TIMEOUT_MS}ms`,
      'timeout tunnel 24h',
      // Closes the task's connection when the client leaves.
      'option abortonclose',
      'retries 6',
      'option redispatch 1',
      'retry-on conn-failure empty-response',
      // Detects a lost node while a request waits for its response.
      'option srvtcpka',
      'srvtcpka-idle 5s',
      'srvtcpka-intvl 1s',
      'srvtcpka-cnt 4',
      ...ERROR_PAGES,
      ...logging(accessLogBackendRules(layout)),
      shareRule(maxFiles),
      ...backendRules(layout, haproxy),
    ]),
  ].join('');
}

/** Returns the contents of all files except the certificates, by path. The configuration file is last. */
export function renderFiles(
  options: ProcessOptions,
  tables: Tables,
  backends: number,
  version: string,
): Map<string, string> {
  const { layout } = options;
  const files = new Map(MAPS.map((name) => [layout.map(name), lines(tables.of(name))]));
  const realms = [...tables.of('users').keys()].map((realm) => [`realm/${realm}`, '1'] as const);
  const hasAccessLog = tables.of('settings').has(ACCESS_LOG_KEY);
  const logs = hasAccessLog ? [[ACCESS_LOG_KEY, '1'] as const] : [];
  const fallback = defaultCertificateOf(tables);
  const defaults = fallback === undefined ? [] : [[DEFAULT_CERTIFICATE, fallback] as const];
  for (const [path, content] of certificateLists(layout, tables)) files.set(path, content);
  return files
    .set(
      layout.loaded,
      lines([['version', version], ['backends', `${backends}`], ...realms, ...defaults, ...logs]),
    )
    .set(layout.buckets, BUCKET_MAP)
    .set(layout.policies, '')
    .set(layout.script, luaScript(layout))
    .set(
      layout.config,
      baseConfig(options, fallback !== undefined, hasAccessLog) +
        backendSections(tables, backends, options.haproxy) +
        userList(tables),
    );
}

function backendSections(tables: Tables, count: number, haproxy: HaproxyVersion): string {
  const servers = Map.groupBy(tables.of('servers'), ([key]) => backendOf(key));
  return backendNames(count)
    .map((name) => {
      const options =
        SERVER_OPTIONS + limitOptions(Number(tables.of('queues').get(name)) || undefined);
      return section(`backend ${name}`, [
        noResponseRule(haproxy),
        'use-server %[var(txn.task)] if { var(txn.task) -m found }',
        ...(isCompressing(name) ? COMPRESSION_DIRECTIVES : []),
        ...(servers.get(name) ?? []).map(
          ([key, target]) => `server ${key.slice(name.length + 1)} ${target} ${options}`,
        ),
      ]);
    })
    .join('');
}

function userList(tables: Tables): string {
  const users = [...tables.of('users')].flatMap(([realm, logins]) =>
    logins.split(' ').map((login) => `user ${realm}-${login.replace(':', ' password ')}`),
  );
  return section('userlist users', users);
}

function section(title: string, directives: readonly string[]): string {
  return `${title}\n${directives.map((directive) => `  ${directive}\n`).join('')}`;
}

function lines(pairs: Iterable<readonly [string, string]>): string {
  return Array.from(pairs, ([key, value]) => `${key} ${value}\n`).join('');
}
