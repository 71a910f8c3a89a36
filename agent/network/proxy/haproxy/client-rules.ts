import { ACME_PATH } from './challenge-rules.ts';
import type { Layout } from './layout.ts';
import { field, found } from './rule-syntax.ts';

const MAX_TRUSTED_HOPS = 3;
/** In the maps `direct-http` and `direct-https`, this value means that the backend depends on the path. */
export const BY_PATH = '/';

/** Sets the forwarding headers, and finishes the requests that take the direct path. */
export function clientRules(scheme: 'http' | 'https', layout: Layout): string[] {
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
