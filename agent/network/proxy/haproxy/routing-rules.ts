import { IS_CHALLENGE } from './challenge-rules.ts';
import type { Layout } from './layout.ts';
import { found, reject } from './rule-syntax.ts';

/** The key of the default route's host name in the table `settings`. */
export const DEFAULT_ROUTE = 'default-route';

/** Finds the request's route, and rejects a path that could bypass the guard of another route. */
export function routingRules(layout: Layout): string[] {
  const hosts = `map(${layout.map('hosts')})`;
  const guards = `map_beg(${layout.map('guards')})`;
  const ambiguous = reject(400, 'The path is ambiguous.');
  const noRoute = reject(404, 'No route matches this host name and path.');
  const suspect = found('var(txn.suspect)');
  return [
    `http-request set-var(txn.host) req.fhdr(host),lower,field(1,:),rtrim(.) if { req.fhdr(host) -m reg '^[\\w.-]+(:\\d*)?$' }`,
    `http-request set-var(txn.site) var(txn.host),${hosts}`,
    `http-request set-var(txn.site) var(txn.host),regsub(^[^.]+,*),${hosts} unless ${found('var(txn.site)')}`,
    // The default route does not receive a malformed host name, which a task could read as that of a guarded route.
    `${noRoute} if !${found('var(txn.host)')} ${found('req.fhdr(host)')} !{ req.fhdr(host) -m reg '^(\\[[\\da-fA-F:.]+\\](:\\d*)?)?$' }`,
    // A task that answers a challenge can obtain a certificate for the whole host name. Therefore, a challenge never
    // reaches the default route, and it reaches only the route for the path `/`.
    `http-request set-var(txn.host) str(${DEFAULT_ROUTE}),map(${layout.map('settings')}) unless ${found('var(txn.site)')} || ${IS_CHALLENGE}`,
    `http-request set-var(txn.site) var(txn.host),${hosts} unless ${found('var(txn.site)')}`,
    'http-request set-var(txn.path) path',
    `http-request set-var(txn.path) str(/) if ${IS_CHALLENGE}`,
    `http-request set-var(txn.route) var(txn.site),concat(,txn.path,/),map_beg(${layout.map('routes')}) if ${found('var(txn.path)')}`,
    `${noRoute} unless ${found('var(txn.route)')}`,

    // If a host name has several routes, a task could interpret an unusual path as belonging to another route.
    `http-request set-var(txn.suspect) var(txn.site),concat(/),${guards} if { path -m reg '[^a-z0-9/_.-]|/[/.]' } || { var(txn.site),concat(,txn.path,/),${guards} -m reg [A-Z] }`,
    `http-request set-var(txn.decoded) path,url_dec if ${suspect}`,
    `${ambiguous} if ${suspect} !${found('var(txn.decoded)')} || ${suspect} { path -i -m reg '%00|;[^/]*(%2f|%5c|\\x5c)' }`,
    `http-request set-var(txn.decoded) 'var(txn.decoded),lower,concat(/),regsub("\\x5c",/,g)' if ${suspect}`,
    // Some servers ignore the rest of a segment after one of `;?#`. For them, `..;x` leaves the directory.
    `${ambiguous} if ${suspect} { var(txn.decoded) -m reg '/[.](/|[.][/;?#])' }`,
    // A name such as `.#notes` is at worst the same directory, which matters only if a guarded prefix follows.
    `http-request set-var(txn.decoded) 'var(txn.decoded),regsub("[;?#][^/]*",,g),regsub("/([.]?/)+",/,g)' if ${suspect}`,
    // The path as sent must start with one of the spellings of the guarded prefix that the decoded path has.
    `${ambiguous} if ${suspect} !{ 'var(txn.site),concat(,txn.decoded),${guards},concat(|,txn.path,/)' -m reg '^([^|]*,)?(?<prefix>/[^,|]*)(,[^|]*)?[|]\\k<prefix>' }`,
  ];
}
