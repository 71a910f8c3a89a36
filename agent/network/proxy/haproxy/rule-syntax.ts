// Helpers for writing rules, and the format in which the `routes` map describes a route.

import {
  ROUTE_OPTION_NAMES,
  type RouteOption,
} from '../../../../shared/model/http/route-options.ts';

/** The fields of a value in the `routes` map, which are separated by vertical bars. Each option has one field. */
export const FIELDS = [
  'direct-http',
  'direct-https',
  'backend',
  'flags',
  'canary-backend',
  'canary-share',
  ...ROUTE_OPTION_NAMES,
] as const;

export type Field = (typeof FIELDS)[number];

/** An option that the route uses, or a state of its service that needs rules. */
export type Flag = RouteOption | 'hold' | 'canary' | 'closing';

/** Returns the field `flags`, such as `+redirect+allow+`. */
export const flagList = (flags: readonly Flag[]) => ['', ...flags, ''].join('+');

/** Returns the sample expression for a field of the request's route. */
export const field = (name: Field, route = 'var(txn.route)') =>
  `${route},field(${FIELDS.indexOf(name) + 1},|)`;

/** Returns the condition that the request's route has the flag. */
export const has = (flag: Flag) => `{ var(txn.flags) -m sub ${flagList([flag])} }`;

export const found = (sample: string) => `{ ${sample} -m found }`;

/** Sets `txn.client` in a request whose forwarding headers the proxy has set. */
export const FORWARDED_CLIENT_RULE = 'http-request set-var(txn.client) req.hdr_ip(x-forwarded-for)';

export const reply = (status: number, text: string) =>
  `status ${status} content-type text/plain string "${text}\\n"`;

export const reject = (status: number, text: string) =>
  `http-request return ${reply(status, text)}`;
