// The request with which a proxy checks a route. The leader chooses it, and a node sends it.
import { int64, list, struct, text } from '../../json/codec.ts';
import type { HeaderChange, HttpRoute } from './http-route.ts';

/** The route on which a node accepts a probe from the leader. */
export const ROUTE_PROBE_PATH = '/route-probe';
/** How long a task has to send its response headers. */
export const PROBE_TIMEOUT_MS = 10_000;

export type Probe = {
  /** The task's address on the ingress network. */
  address: string;
  port: number;
  protocol: string;
  host: string;
  path: string;
  headers: HeaderChange[];
};

export const probeJson = struct<Probe>({
  address: ['Address', text],
  port: ['Port', int64],
  protocol: ['Protocol', text],
  host: ['Host', text],
  path: ['Path', text],
  headers: [
    'Headers',
    list(struct<HeaderChange>({ name: ['Name', text], value: ['Value', text] })),
  ],
});

/** Returns the path that a probe requests from a task, or undefined if the route receives no probes. */
export function probePathOf(route: HttpRoute): string | undefined {
  if (route.redirectTo || route.probe === 'false') return undefined;
  if (route.probe !== '') return route.probe;
  // A gRPC server, or a server that expects a user's identity, can fail a plain request although it works.
  if (route.protocol !== 'http' || route.forwardAuth) return undefined;
  return route.path.slice(route.stripPrefix.length) || '/';
}
