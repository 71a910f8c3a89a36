import type { Layout } from './layout.ts';
import { found, reject } from './rule-syntax.ts';

export const ACME_PATH = '/.well-known/acme-challenge/';

/** Answers the HTTP-01 challenges of ACME. */
export function challengeRules(layout: Layout): string[] {
  const isChallenge = `{ path_beg ${ACME_PATH} }`;
  const answer = `path,bytes(${ACME_PATH.length}),map(${layout.map('challenges')})`;
  return [
    `http-request return status 200 content-type text/plain lf-string %[${answer}] if ${isChallenge} ${found(answer)}`,
    `${reject(404, 'No such challenge is pending.')} if ${isChallenge}`,
  ];
}
