import { doubledMs } from '../../../shared/async/backoff.ts';
import { type Clock, sleepOrAbort } from '../../../shared/clock.ts';
import type { ContainerSpec, Task } from '../../../shared/gen/shoal/v1/objects.ts';
import { routePorts } from '../../../shared/model/http/routes.ts';
import { routesOfTask } from '../../../shared/model/http/service-routes.ts';
import { usesHostNetwork } from '../../../shared/model/network/host-network.ts';
import { databaseOfDirectory } from '../../../shared/model/service/databases.ts';
import { MAX_STARTUP_MS } from '../../../shared/model/service/readiness.ts';
import { runsOtherProgram } from '../../../shared/model/service/server-command.ts';
import { addressPattern, ESTABLISHED, LISTEN, LOOPBACK_ADDRESS } from '../../host/socket-table.ts';
import type { ImageConfig } from '../../image/types.ts';

/**
 * Returns the ports that a process listens on, such as "80/tcp". The set is empty if the process has exited. While the
 * number of sockets is unchanged, the result can be `maxAgeMs` old.
 */
export type ReadPorts = (scope?: PortScope, maxAgeMs?: number) => Promise<ReadonlySet<string>>;

/** Selects the ports that other hosts can reach, which is the default, or those on a loopback address. */
export type PortScope = 'reachable' | 'loopback';

/**
 * The ports that a task should listen on. These are the ports of its service's HTTP routes, or else its published ports,
 * or else its image's exposed ports. The ports of routes count as published.
 */
export type ExpectedPorts = Readonly<{
  ports: ReadonlySet<string>;
  arePublished: boolean;
  /** The TCP ports on which the task's predecessor listened. For a task with routes, only their ports count. */
  earlier?: ReadonlySet<string>;
  /** Whether the task has to listen like its predecessor in order to replace it. See `Task.must_respond`. */
  isRequired?: boolean;
}>;

/**
 * `proxied` is a connection from an HTTP proxy. `unaccepted` is another connection that waits in a listener's queue, and
 * `unread` is one with unread data. `open` is any other inbound connection, which can be idle or wait for a response.
 */
export type PendingInput = 'none' | 'open' | 'unread' | 'unaccepted' | 'proxied';
export type ReadPendingInput = (pid: number) => Promise<PendingInput>;

/**
 * Maximum time that a task without a health check is kept out of load balancing while Shoal waits for a published or an
 * exposed port.
 */
export const PUBLISHED_MS = 30_000;
const EXPOSED_MS = 10_000;
/**
 * Maximum wait if the task listens only on ports that its image does not expose. The task may open the exposed ports
 * later, or may be configured to use other ports.
 */
export const OTHER_PORT_MS = 5_000;
/** Maximum wait if nothing indicates that the task will ever listen. */
const UNKNOWN_MS = 3_000;
const POLL_INTERVALS = { firstMs: 10, lastMs: 250 };
/**
 * Limits for the pause between polls while clients are waiting for the task. The pause is as long as the last poll, so
 * that slow polls leave CPU time to the starting process.
 */
const AWAITED_PAUSE = { minMs: 4, maxMs: 50 };
/** The TCP state in which the process has closed the connection, but the peer has not acknowledged all data. */
const FIN_WAIT1 = '04';
/** The state of a UDP socket that is bound but not connected. */
const UNCONNECTED = '07';

/**
 * Returns the ports that a task should listen on. `exposed` uses the image format, "80/tcp" or "80". Returns undefined
 * if a port check is meaningless, either because the task shares the host's network with other listeners or because
 * nothing can connect to the task.
 */
export function expectedPorts(task: Task, exposed: readonly string[]): ExpectedPorts | undefined {
  if (usesHostNetwork(task.spec)) return undefined;
  const routed = routePorts(routesOfTask(task)).map((port) => `${port}/tcp`);
  const before = (task.predecessor?.ports ?? [])
    .map((port) => `${port}/tcp`)
    .filter((port) => routed.length === 0 || routed.includes(port));
  const earlier = before.length > 0 && {
    earlier: new Set(before),
    ...(task.mustRespond && { isRequired: true }),
  };
  if (routed.length > 0) return { ports: new Set(routed), arePublished: true, ...earlier };
  const published = task.ports.map(
    ({ targetPort, protocol }) => `${targetPort}/${protocol || 'tcp'}`,
  );
  if (published.length > 0) return { ports: new Set(published), arePublished: true, ...earlier };
  if (task.networks.length === 0) return undefined;
  return { ports: new Set(exposed.map(withProtocol)), arePublished: false, ...earlier };
}

/**
 * Reports whether the ports that an image exposes apply to a container. They belong to the image's command, but a script
 * that writes to the directory of a database probably starts that database.
 */
export function runsImageServer(container: ContainerSpec, image: ImageConfig | undefined): boolean {
  const usual = { command: image?.entrypoint ?? [], args: image?.cmd ?? [] };
  return (
    !runsOtherProgram(container, usual) ||
    container.mounts.some(({ target, readOnly }) => !readOnly && databaseOfDirectory(target))
  );
}

/**
 * Returns the listening ports in `table`, the content of /proc/PID/net/tcp, tcp6, udp or udp6.
 */
export function openPorts(
  table: string,
  protocol: 'tcp' | 'udp',
  scope: PortScope = 'reachable',
): string[] {
  const open = protocol === 'tcp' ? LISTEN : UNCONNECTED;
  return table.split('\n').flatMap((line) => {
    const [, local = '', , state] = line.trim().split(/\s+/);
    const [address = '', port = ''] = local.split(':');
    return state === open && LOOPBACK_ADDRESS.test(address) === (scope === 'loopback')
      ? [`${Number.parseInt(port, 16)}/${protocol}`]
      : [];
  });
}

/**
 * Returns how long after its start a task with these open ports is considered ready. Zero means that it is ready now.
 */
export function readinessDelayMs(open: ReadonlySet<string>, expected: ExpectedPorts): number {
  const { ports, arePublished, earlier } = expected;
  const isOpen = [...ports].some((port) => open.has(port));
  if (expected.isRequired && lackingPorts(open, expected).length > 0) return MAX_STARTUP_MS;
  if (earlier !== undefined && !(isOpen && arePublished)) {
    if (!isListening(open, expected)) return MAX_STARTUP_MS;
    const isComplete = [...earlier].every((port) => open.has(port));
    if (hasOnlyPortsOf(earlier, open) && !isComplete) return PUBLISHED_MS;
    // The image can expose ports that the service has never used.
    if (!arePublished && isComplete) return 0;
  }
  if (isOpen) return 0;
  if (![...ports].some(isTcp)) return isListening(open, expected) ? 0 : UNKNOWN_MS;
  if (arePublished) return PUBLISHED_MS;
  return isListening(open, expected) ? OTHER_PORT_MS : EXPOSED_MS;
}

/**
 * Returns the predecessor's ports without which a task has evidently not finished its start. The result is empty if the
 * task listens on a published port, on all exposed ports of the predecessor, or on a port that the predecessor lacked.
 */
export function lackingPorts(open: ReadonlySet<string>, expected: ExpectedPorts): string[] {
  const { ports, arePublished, earlier = new Set() } = expected;
  const missing = [...earlier].filter((port) => !open.has(port));
  if (!isListening(open, expected)) return missing;
  const isServing =
    [...ports].some((port) => open.has(port)) &&
    (arePublished || !missing.some((port) => ports.has(port)));
  return hasOnlyPortsOf(earlier, open) && !isServing ? missing : [];
}

/** Servers often open a management port first. A port that the predecessor lacked suggests other settings instead. */
function hasOnlyPortsOf(earlier: ReadonlySet<string>, open: ReadonlySet<string>): boolean {
  const tcp = [...open].filter(isTcp);
  return tcp.length > 0 && tcp.every((port) => earlier.has(port));
}

/**
 * Reports whether the task listens on any TCP port or on an expected UDP port. Other UDP sockets may belong to clients.
 */
export function isListening(open: ReadonlySet<string>, { ports }: ExpectedPorts): boolean {
  return [...open].some((port) => isTcp(port) || ports.has(port));
}

export const isTcp = (port: string): boolean => port.endsWith('/tcp');

/** Completes a port of an image, which is "80/tcp" or "80". */
export const withProtocol = (port: string): string => (port.includes('/') ? port : `${port}/tcp`);

/**
 * Returns the input that a stop would interrupt. `table` is the content of /proc/PID/net/tcp or tcp6. Outbound
 * connections are ignored, because they end with the process. A connection from an HTTP proxy counts even without
 * unread input. The proxy closes its idle connections to a draining task, so a request is probably in progress.
 */
export function pendingInputOf(table: string, proxyAddress: string): PendingInput {
  const fromProxy = addressPattern(proxyAddress);
  const sockets = table.split('\n').map((line) => {
    const [, local = '', remote = '', state, queues = ''] = line.trim().split(/\s+/);
    // For a listening socket, the receive queue counts connections that are waiting to be accepted.
    return { port: local.split(':')[1], remote, state, isUnread: /:0*[1-9A-F]/.test(queues) };
  });
  const isProxied = sockets.some(
    ({ remote, state }) => (state === ESTABLISHED || state === FIN_WAIT1) && fromProxy.test(remote),
  );
  if (isProxied) return 'proxied';
  if (sockets.some(({ state, isUnread }) => state === LISTEN && isUnread)) return 'unaccepted';
  const listening = new Set(
    sockets.filter(({ state }) => state === LISTEN).map(({ port }) => port),
  );
  const hasUnread = sockets.some(
    ({ port, state, isUnread }) => isUnread && state === ESTABLISHED && listening.has(port),
  );
  if (hasUnread) return 'unread';
  const isOpen = sockets.some(
    ({ port, remote, state }) =>
      state === ESTABLISHED &&
      listening.has(port) &&
      !LOOPBACK_ADDRESS.test(remote.split(':')[0] ?? ''),
  );
  return isOpen ? 'open' : 'none';
}

/**
 * Waits until a process listens, because earlier connections would be refused. Also resolves on abort or timeout, with
 * `silent` if the process is not listening then. Calls `notYet` once if the process is not ready at the first check.
 */
export async function untilReady(
  readPorts: ReadPorts,
  expected: ExpectedPorts,
  options: Readonly<{
    clock: Clock;
    signal: AbortSignal;
    /** How long the process has already been running. */
    ranMs: number;
    notYet: () => void;
    /** Reports whether clients are waiting for the process. */
    isAwaited?: () => boolean;
    /** Keeps waiting after the timeout while an expected TCP port exists and the process listens on no port. */
    isPatient?: boolean;
  }>,
): Promise<'listening' | 'silent'> {
  const { clock, signal, ranMs, notYet, isAwaited } = options;
  const sinceMs = clock.monotonicMs() - ranMs;
  for (let polls = 1; ; polls += 1) {
    const pollAtMs = clock.monotonicMs();
    const open = await readPorts();
    const isSilent = !isListening(open, expected);
    const waitsOn = isSilent && options.isPatient && [...expected.ports].some(isTcp);
    const isDue = clock.monotonicMs() - sinceMs >= readinessDelayMs(open, expected);
    if (signal.aborted || (isDue && !waitsOn)) return isSilent ? 'silent' : 'listening';
    if (polls === 1) notYet();
    const pauseMs = isAwaited?.()
      ? awaitedPauseMs(clock.monotonicMs() - pollAtMs)
      : doubledMs(polls, POLL_INTERVALS);
    // After an abort, check one last time.
    await sleepOrAbort(clock, pauseMs, signal);
  }
}

function awaitedPauseMs(pollMs: number): number {
  return Math.min(AWAITED_PAUSE.maxMs, Math.max(AWAITED_PAUSE.minMs, pollMs));
}
