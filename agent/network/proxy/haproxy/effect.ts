import type { HttpRoute } from '../../../../shared/gen/shoal/v1/ingress.ts';
import type { Layout } from './layout.ts';
import type { Entry } from './tables.ts';

/** Returns a collision-resistant hash in hexadecimal. The result must be the same on all nodes. */
export type Digest = (text: string) => string;

/**
 * The points at which the rules of options run, in this order:
 *
 * - `prepare` sets variables once the route is known, also for the responses that the proxy creates itself.
 * - `redirect` sends the client to HTTPS.
 * - `guard` rejects or answers a request.
 * - `task` chooses a task, after the request was held.
 * - `request` changes the request. It runs once, in the worker that connects to the task.
 * - `response` changes the response.
 */
export type Stage = 'prepare' | 'redirect' | 'guard' | 'task' | 'request' | 'response';

/** `owner` identifies the route in the cluster, and `routes` are all routes of its service. */
export type EncodeContext = Readonly<{
  owner: string;
  routes: readonly HttpRoute[];
  digest: Digest;
}>;

export type Encoded = Readonly<{
  /** The option's field in the `routes` map. */
  value?: string | number;
  /** Entries in other tables. Their keys must be unique to the route, except in `users`. */
  entries?: readonly Entry[];
}>;

/** An option that rules implement. A route that uses such an option has its flag and leaves the direct path. */
export type RuleEffect = Readonly<{
  kind: 'rules';
  /** Returns undefined if the route does not use the option. */
  encode(route: HttpRoute, context: EncodeContext): Encoded | undefined;
  rules: { readonly [S in Stage]?: (layout: Layout) => readonly string[] };
  /** Lua code with the actions that the rules call. */
  script?: (layout: Layout) => string;
  /** Set if the rules do nothing for HTTPS, so that those requests stay on the direct path. */
  isHttpOnly?: true;
}>;

/** An option that selects the route, its backend, its servers, its certificate, its probe or its queue. Requests stay on the direct path. */
type SelectionEffect = Readonly<{
  kind: 'selection';
  /** The file that implements the option. */
  file: `${string}.ts`;
  /** Returns the option's field in the `routes` map, if rules of other options read it. */
  value?(route: HttpRoute): string;
}>;

/** The effect of a route option in the proxy. */
export type Effect = RuleEffect | SelectionEffect;
