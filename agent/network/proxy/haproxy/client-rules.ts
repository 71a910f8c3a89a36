import { ACME_PATH } from './challenge-rules.ts';
import { GATE_RULE } from './gate-rules.ts';
import type { Layout } from './layout.ts';
import { field, found } from './rule-syntax.ts';
import { originRules, ownTaskRule } from './task-rules.ts';

type Scheme = 'http' | 'https';

const MAX_TRUSTED_HOPS = 3;
const DEFAULT_PORTS = { http: 80, https: 443 };
const TRUSTED = found('var(sess.trusted)');
/** The condition that the request can have a forwarding header. */
const SUPPLIED = '{ req.hdr_names -m sub forwarded real-ip real_ip }';
/** In the maps `direct-http` and `direct-https`, this value means that the backend depends on the path. */
export const BY_PATH = '/';

export const UPGRADE_RULES = [
  // After an upgrade to HTTP/2, the client could send the task requests that no rule checks.
  'http-request del-header upgrade if { req.fhdr(upgrade) -i -m sub h2 }',
  `http-request del-header connection unless ${found('req.hdr(upgrade)')} { req.hdr(connection) -i -m str upgrade }`,
  `http-request set-header connection upgrade if ${found('req.hdr(connection)')}`,
];

/** Sets the forwarding headers, and finishes the requests that take the direct path. */
export function clientRules(scheme: Scheme, layout: Layout): string[] {
  const isPeer = (map: 'header-peers' | 'protocol-peers') =>
    found(`src,map_ip(${layout.map(map)})`);
  const direct = '{ var(txn.backend) -m beg b }';
  // `base` is the first Host header and the path. With a port, it matches no route, and the general rules apply.
  const route = `base,concat(/),map_beg(${layout.map('routes')})`;
  const hasOneSpelling = `{ path -m reg '^(/[a-z0-9_-][a-z0-9_.-]*)*/?$' } { req.hdr_cnt(host) eq 1 }`;
  const invalidPort = `{ req.fhdr(host),field(2,:,0) -m reg '\\D' }`;
  return [
    `tcp-request connection expect-proxy layer4 if ${isPeer('protocol-peers')}`,
    `tcp-request session set-var(sess.trusted) bool(1) if ${isPeer('header-peers')}`,
    'tcp-request session set-var-fmt(sess.client) %[src]',
    ...originRules(layout),
    GATE_RULE,
    `http-request set-var(txn.backend) req.fhdr(host),field(1,:),map(${layout.map(`direct-${scheme}`)}) unless ${SUPPLIED} || ${invalidPort} || ${found('req.hdr(upgrade)')} || { path_beg ${ACME_PATH} }`,
    `http-request set-var(txn.backend) ${field(`direct-${scheme}`, route)} if { var(txn.backend) -m str ${BY_PATH} } ${hasOneSpelling}`,
    ownTaskRule(layout),
    `http-request add-header x-forwarded-for %[var(sess.client)] if ${direct}`,
    `http-request add-header x-real-ip %[var(sess.client)] if ${direct}`,
    `http-request add-header x-forwarded-proto ${scheme} if ${direct}`,
    `http-request add-header x-forwarded-host %[req.fhdr(host)] if ${direct}`,
    `http-request add-header x-forwarded-port %[req.fhdr(host),concat(:${DEFAULT_PORTS[scheme]}),word(2,:)] if ${direct}`,
    // A proxy in the task would remove the headers that `Connection` names, including those that these rules set.
    `http-request del-header connection if ${direct}`,
    `http-request allow if ${direct}`,

    // A tunnel or another proxy can have the same address as the route's tasks.
    `http-request set-var(txn.forwarded) bool(1) if ${SUPPLIED}`,
    ...addressRules(layout),
    ...forwardingRules(scheme),
    ...UPGRADE_RULES,
  ];
}

/**
 * Sets `txn.client` to the last address in X-Forwarded-For that is not a trusted proxy. The search ends at an entry that
 * is not an address, because the client can have written the entries before it.
 */
function addressRules(layout: Layout): string[] {
  const withoutPort = String.raw`regsub("^(?|\[(.+)\]|([\d.]+))(:\d+)?$","\1")`;
  const hops = Array.from({ length: MAX_TRUSTED_HOPS }, (_, index) => index + 1);
  return [
    'http-request set-var(txn.client) src',
    ...hops.flatMap((hop) => {
      const previous = `var(txn.hop${hop - 1}),map_ip(${layout.map('header-peers')})`;
      return [
        `http-request set-var(txn.hop${hop}) 'req.hdr(x-forwarded-for,-${hop}),${withoutPort},ipmask(32,128)' if ${hop === 1 ? TRUSTED : found(previous)}`,
        `http-request set-var(txn.client) var(txn.hop${hop})`,
      ];
    }),
  ];
}

/**
 * Keeps the forwarding headers of a trusted proxy, and replaces those of other clients. X-Forwarded-For is reduced to
 * the verified address, because most load balancers append to what the client sent.
 */
function forwardingRules(scheme: Scheme): string[] {
  const lacks = (header: string) => `!${found(`req.hdr(${header})`)}`;
  return [
    `http-request del-header ^(forwarded|x-forwarded-.*|x-real-ip)$ -m reg if !${TRUSTED} ${SUPPLIED}`,
    // Some servers treat underscores in header names as dashes.
    `http-request del-header ^(?=.*_)(x[-_]forwarded[-_].*|x[-_]real[-_]ip)$ -m reg if ${SUPPLIED}`,
    `http-request set-var(txn.scheme) str(${scheme})`,
    'http-request set-var(txn.scheme) req.hdr(x-forwarded-proto,-1),lower if { req.hdr(x-forwarded-proto,-1) -i -m str http https }',
    `http-request set-header x-real-ip %[var(txn.client)] if ${found('req.hdr(x-forwarded-for)')} || ${lacks('x-real-ip')}`,
    'http-request set-header x-forwarded-for %[var(txn.client)]',
    'http-request set-header x-forwarded-proto %[var(txn.scheme)]',
    `http-request add-header x-forwarded-host %[req.fhdr(host)] if ${lacks('x-forwarded-host')}`,
    // The port that the client used, which differs from the listener's behind NAT or a load balancer.
    `http-request add-header x-forwarded-port %[req.hdr(x-forwarded-host,1),word(-1,:)] if ${lacks('x-forwarded-port')} { req.hdr(x-forwarded-host,1) -m reg ':\\d+$' }`,
    ...Object.entries(DEFAULT_PORTS).map(
      ([name, port]) =>
        `http-request add-header x-forwarded-port ${port} if ${lacks('x-forwarded-port')} { var(txn.scheme) -m str ${name} }`,
    ),
  ];
}
