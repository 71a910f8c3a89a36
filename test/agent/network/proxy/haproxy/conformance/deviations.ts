// The results that no configuration of an HAProxy version can correct. docs/reference/http-routes.md lists them for users.

import type { TestedHaproxy } from '../../../../../support/haproxy.ts';
import { matches, type Scenario, type Variant } from './rows.ts';

export type Deviation = Readonly<{
  versions: readonly TestedHaproxy[];
  scenarios: RegExp;
  only?: Partial<Variant>;
  /** The problems that the rows are allowed to have. All other checks still apply. */
  problems: RegExp;
  /** Whether one side waits for a timeout, which the row does not wait for. */
  hangs?: boolean;
}>;

const DEVIATIONS: readonly Deviation[] = [
  // The proxy cannot reply to a failure that follows an interim response on a reused connection.
  {
    versions: ['2.6', '3.0', '3.2'],
    scenarios: /after early hints/,
    problems: /got (aborted|refused)|told to repeat|^0 errors/,
  },
  {
    versions: ['2.6', '3.0', '3.2'],
    scenarios: /after 100 Continue/,
    only: { client: 'h2', body: 'unsized' },
    problems: /got (aborted|refused)|told to repeat|^0 errors/,
  },
  // Only a malformed response of an h2c task has these effects.
  {
    versions: ['2.6', '3.0'],
    scenarios: /task: a body shorter/,
    only: { client: 'h1' },
    problems: /got nothing/,
    hangs: true,
  },
  { versions: ['3.0', '3.2'], scenarios: /task: a body shorter/, problems: /^0 errors/ },
  // The counters cannot separate this failure from a client that leaves.
  { versions: ['3.0'], scenarios: /task: stall in the response body/, problems: /^0 errors/ },
  // In about one of 500 rows, HAProxy resets the client's stream and counts no abort of the task.
  {
    versions: ['2.6'],
    scenarios: /^task: .* in a large upload/,
    only: { client: 'h2', task: 'h2c' },
    problems: /^0 errors/,
  },
  // The proxy cannot tell such a reset from one in the body, unless the whole body has arrived with the headers.
  {
    versions: ['2.6'],
    scenarios: /^client: (reset|cancel) after (the|a) request/,
    problems: /^0 abandoned/,
  },
  // The proxy resets the stream as if the client had left at once, which is too early to count as a miss.
  { versions: ['3.0', '3.2'], scenarios: /client: a body shorter/, problems: /^1 abandoned/ },
  // The counters cannot separate this reset from a truncated response.
  { versions: ['2.6'], scenarios: /a rejected upload, then task/, problems: /^1 errors/ },
  // These are the reason why 2.6 offers HTTP/2 only for host names with an h2c route.
  {
    versions: ['2.6'],
    scenarios: /^task: .* (after the response headers|in the response body)/,
    only: { client: 'h2', body: 'unsized' },
    problems: /got 200/,
  },
  {
    versions: ['2.6'],
    scenarios: /^task: .* (the request body|a large upload)/,
    only: { client: 'h2' },
    problems: /got refused|told to repeat/,
  },
  {
    versions: ['2.6'],
    scenarios: /client: stall in the request body/,
    only: { client: 'h2' },
    problems: /got refused|told to repeat/,
  },
  // After the client's timeout, the proxy ends the request to the task as if it were complete.
  {
    versions: ['2.6'],
    scenarios: /client: stall in the request body/,
    only: { task: 'h2c' },
    problems: /got nothing|task's request is|truncated body/,
    hangs: true,
  },
  // The client's connection is closed instead, as if the client had been connected to the task.
  {
    versions: ['2.6'],
    scenarios: /^task: .* (the request body|a large upload)/,
    only: { client: 'h1' },
    problems: /got aborted/,
  },
  // The task receives the request with a length of 0, or with the byte.
  {
    versions: ['2.6'],
    scenarios: /a length without a body|a null byte/,
    problems: /got (200|nothing)|headers differ|task's request is/,
    hangs: true,
  },
];

export function deviationsOf(
  version: TestedHaproxy,
  { name }: Scenario,
  variant: Variant,
): Deviation[] {
  return DEVIATIONS.filter(
    ({ versions, scenarios, only }) =>
      versions.includes(version) && scenarios.test(name) && matches(variant, only),
  );
}
