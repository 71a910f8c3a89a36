import type { HttpRoute } from '../../../../shared/gen/shoal/v1/ingress.ts';
import type { Digest, RuleEffect } from './effect.ts';
import { field, found, has, reject } from './rule-syntax.ts';
import type { Entry } from './tables.ts';
import { isUsableLogin } from './validate.ts';

const MAX_FAILED_LOGINS = 20;

export const BASIC_AUTH: RuleEffect = {
  kind: 'rules',
  encode: (route, { digest }) => encodeUsers(route, digest),
  rules: { guard: loginRules },
};

/** Returns the route's entry in the table `users`, if it has one. */
export function usersOf(route: HttpRoute, digest: Digest): Entry[] {
  return encodeUsers(route, digest)?.entries ?? [];
}

function encodeUsers({ basicAuth }: HttpRoute, digest: Digest) {
  if (basicAuth === undefined) return undefined;
  const logins = Object.entries(basicAuth.hashes)
    .filter(([user, hash]) => isUsableLogin(user, hash))
    .map(([user, hash]) => `${hexOf(user)}:${hash}`)
    .sort();
  const realm = digest(`users ${logins}`);
  const entries: Entry[] = logins.length > 0 ? [['users', realm, logins.join(' ')]] : [];
  return { value: realm, entries };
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
    `${unauthorized} if ${has('basic-auth')} !{ http_auth_type -m str Basic }`,
    `http-request set-var-fmt(txn.login) %[${field('basic-auth')}]-%[http_auth_user,hex]:%[http_auth_pass] if ${has('basic-auth')}`,
    `${unauthorized} if ${has('basic-auth')} !${pending}`,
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

function hexOf(text: string): string {
  const bytes = [...new TextEncoder().encode(text)];
  return bytes.map((byte) => byte.toString(16).padStart(2, '0').toUpperCase()).join('');
}
