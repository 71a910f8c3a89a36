// The identity headers of Authelia, Authentik, oauth2-proxy and Grafana, which are removed even if no route lists them.

const PATTERNS = [
  'remote-(user|groups|name|email)',
  'x-forwarded-(user|groups|email|preferred-username|access-token)',
  'x-(auth-request|authentik|webauth)-.*',
];

/** Servers that pass headers as variables do not distinguish dashes from underscores or other punctuation. */
const ANY_SPELLING = PATTERNS.join('|').replaceAll('-', '[^a-z0-9]');

/** Removes those headers from a request. HAProxy has already converted the names to lowercase. */
export const REMOVE_IDENTITY_RULE = `http-request del-header '^(${ANY_SPELLING})$' -m reg`;
