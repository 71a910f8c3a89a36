import type { Layout } from './layout.ts';
import { found } from './rule-syntax.ts';

export const ACME_PATH = '/.well-known/acme-challenge/';

export const IS_CHALLENGE = `{ path_beg ${ACME_PATH} }`;

/** Answers the cluster's own HTTP-01 challenges of ACME. Other tokens are routed to the tasks. */
export function challengeRules(layout: Layout): string[] {
  const answer = `path,bytes(${ACME_PATH.length}),map(${layout.map('challenges')})`;
  return [
    `http-request return status 200 content-type text/plain lf-string %[${answer}] if ${IS_CHALLENGE} ${found(answer)}`,
  ];
}
