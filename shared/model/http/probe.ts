// The request that checks a route or a published port. The leader chooses it, and a node sends it.
import { int64, list, struct, text } from '../../json/codec.ts';
import { PORT_PROBE_LABEL } from '../../labels/names.ts';
import type { HeaderChange, HttpRoute } from './http-route.ts';
import { parseProbe } from './option-parsers.ts';

/** The route on which a node accepts a probe from the leader. */
export const ROUTE_PROBE_PATH = '/route-probe';
/** How long a task has to send its response headers. */
export const PROBE_TIMEOUT_MS = 10_000;
/** A published port may use another protocol, so a missing response is not a failure and must not delay a deployment for long. */
export const PORT_TIMEOUT_MS = 2_000;
/** The time between the probes of an address that fails. */
export const PROBE_INTERVAL_MS = 10_000;

/** Sites use this status for maintenance and during their start, so it fails no release. */
export const MAINTENANCE_STATUS = 503;
/** A proxy returns these statuses while its upstream does not listen. */
export const GATEWAY_STATUSES: ReadonlySet<number> = new Set([502, 504]);

export const PROBE_USER_AGENT = 'Shoal-Probe';

export type Probe = {
  /** The task's address. A proxy needs the one on the ingress network. */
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

export type ProbeResponse = {
  /** 0 if there was no HTTP response in time. */
  status: number;
  title: string;
  location: string;
  /** The cookies that the response sets, as `NAME=VALUE`. */
  cookies: string[];
};

export const NO_RESPONSE: ProbeResponse = { status: 0, title: '', location: '', cookies: [] };

export const probeResponseJson = struct<ProbeResponse>({
  status: ['Status', int64],
  title: ['Title', text],
  location: ['Location', text],
  cookies: ['Cookies', list(text)],
});

/** Returns the setting for a service's published ports, which has the values of a route's `probe`. */
export function portProbeOf(labels: Readonly<Record<string, string>>): string {
  const parsed = parsePortProbe(labels);
  return typeof parsed === 'string' ? 'false' : parsed.probe;
}

export function portProbeErrors(labels: Readonly<Record<string, string>>): string[] {
  const parsed = parsePortProbe(labels);
  return typeof parsed === 'string' ? [`${PORT_PROBE_LABEL} is not valid: ${parsed}`] : [];
}

function parsePortProbe(labels: Readonly<Record<string, string>>) {
  return parseProbe(labels[PORT_PROBE_LABEL]?.trim() ?? 'true');
}

/** Returns the host name that a probe of the route requests. */
export function hostOf({ hosts, internal }: HttpRoute): string {
  if (internal) return 'localhost';
  return hosts.find((name) => !name.startsWith('*')) ?? `www${hosts[0]?.slice(1)}`;
}

/** Returns the path that a probe requests from a task, or undefined if the route receives no probes. */
export function probePathOf(route: HttpRoute): string | undefined {
  if (route.redirectTo || route.probe === 'false') return undefined;
  if (route.probe !== '') return route.probe;
  // A gRPC server, or a server that expects a user's identity, can fail a plain request although it works.
  if (route.protocol !== 'http' || route.forwardAuth) return undefined;
  return route.path.slice(route.stripPrefix.length) || '/';
}

/** Reports whether a route receives no probes only because it uses HTTP/2. */
export function isUnprobedHttp2({ protocol, probe, redirectTo }: HttpRoute): boolean {
  return protocol === 'h2c' && probe === '' && !redirectTo;
}
