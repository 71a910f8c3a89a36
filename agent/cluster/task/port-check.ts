// The connections with which a node checks the ports of its tasks. `io/check-port.ts` makes them.
import { doubledMs } from '../../../shared/async/backoff.ts';
import type { Clock } from '../../../shared/clock.ts';
import type { Task } from '../../../shared/gen/shoal/v1/objects.ts';
import { PROBE_TIMEOUT_MS, type Probe } from '../../../shared/model/http/probe.ts';
import { withoutPrefix } from '../../../shared/model/network/cidr.ts';
import { LOOPBACK_ADDRESS } from '../../../shared/model/network/port-address.ts';

/** A connection to a task's port. Without `request`, it sends no data, and is half-closed at once. */
export type PortCheck = Readonly<{
  address: string;
  port: number;
  request?: Omit<Probe, 'address' | 'port'> | undefined;
}>;

/** With `h2c`, a request for this path is only the HTTP/2 handshake. Its success counts as status 200. */
export const HANDSHAKE_PATH = '*';

/** `location` is empty if the response has no such header. */
export type ResponseHead = Readonly<{ status: number; location: string }>;

/**
 * `responded` means that the process has sent other data than an HTTP response, and `closed` that it has closed the
 * connection without sending any. `failed` includes an abort.
 */
export type CheckResult = ResponseHead | 'responded' | 'closed' | 'failed';
export type CheckPort = (check: PortCheck, signal: AbortSignal) => Promise<CheckResult>;

/** A page that is merely slow responds in a later round. */
const REQUEST_TIMEOUTS = { firstMs: PROBE_TIMEOUT_MS, lastMs: 60_000 };
const STATUS_LINE = /^HTTP\/\d(?:\.\d)? +(\d{3})/;
const MAX_HEAD_LENGTH = 65_536;

/** Returns the address for a round of checks, which start at 1. A server can be bound to the address of one network. */
export function addressFor({ networks }: Task, round: number): string {
  const addresses = networks.flatMap(({ addresses }) => addresses.slice(0, 1).map(withoutPrefix));
  return addresses[(round - 1) % addresses.length] ?? LOOPBACK_ADDRESS;
}

/** Returns what a process has to do in order to pass a check. */
export function awaitedBy({ port, request }: Omit<PortCheck, 'address'>): string {
  if (request === undefined) return `handle a connection on port ${port}`;
  return request.path === HANDSHAKE_PATH
    ? `accept HTTP/2 without TLS on port ${port}`
    : `respond to GET ${request.path} on port ${port}`;
}

/** Runs a check with the time limit of its round. */
export async function timedCheck(
  deps: Readonly<{ checkPort: CheckPort; clock: Clock; signal: AbortSignal }>,
  check: PortCheck,
  round: number,
): Promise<CheckResult> {
  const late = new AbortController();
  const timer = deps.clock.after(doubledMs(round, REQUEST_TIMEOUTS), () => late.abort());
  const result = await deps.checkPort(check, AbortSignal.any([deps.signal, late.signal]));
  timer.cancel();
  return result;
}

/**
 * Parses the start of an HTTP/1 response, and returns undefined if that needs more data. The parser is lenient, because
 * HAProxy accepts more than Node does.
 */
export function parseHead(text: string, isComplete: boolean): CheckResult | undefined {
  if (text === '') return isComplete ? 'closed' : undefined;
  if (!'HTTP/'.startsWith(text.slice(0, 5))) return 'responded';
  const heads = text.split(/\r?\n\r?\n/);
  const index = heads.findIndex((one) => !STATUS_LINE.exec(one)?.[1]?.startsWith('1'));
  const hasEnd = index >= 0 && index < heads.length - 1;
  if (!hasEnd && !isComplete && text.length < MAX_HEAD_LENGTH) return undefined;
  const head = heads[index] ?? '';
  const status = Number(STATUS_LINE.exec(head)?.[1] ?? 0);
  const location = /^location:(.*)$/im.exec(head)?.[1]?.trim() ?? '';
  return status === 0 ? 'responded' : { status, location };
}
