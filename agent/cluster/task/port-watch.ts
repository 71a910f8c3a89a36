import { type Clock, sleepOrAbort } from '../../../shared/clock.ts';
import type { ClosedPorts, Task } from '../../../shared/gen/shoal/v1/objects.ts';
import { containerOptions } from '../../../shared/model/container/container-options.ts';
import { sameValue } from '../../../shared/model/equal.ts';
import { routePorts } from '../../../shared/model/http/routes.ts';
import { routesOfTask } from '../../../shared/model/http/service-routes.ts';
import { usesHostNetwork } from '../../../shared/model/network/host-network.ts';
import { hasComposeLifecycle } from '../../../shared/model/service/lifecycle.ts';
import { NAMESERVER_PORT } from '../../network/model/names.ts';
import { OTHER_PORT_MS, PUBLISHED_MS, type ReadPorts } from './listening.ts';

/**
 * The pause between checks is a share of the time for which a port has been closed. Requests to a route wait for the
 * check, but connections to a published port do not, and some tasks never listen on theirs.
 */
const PAUSES = {
  route: { share: 0.01, maxMs: 5_000 },
  published: { share: 0.05, maxMs: 60_000 },
};
const MIN_PAUSE_MS = 250;
const MAX_LISTED_PORTS = 5;

/** The TCP ports that a task must listen on. A task needs all ports of its routes, but only one published port. */
export type RequiredPorts = Readonly<{
  kind: 'route' | 'published';
  tcp: readonly number[];
  /** The targets of published UDP ports. A task that listens on one of them needs no TCP port. */
  udp: readonly number[];
  /** The ports in `tcp` that get no traffic until they are open. See `Task.awaited_ports`. */
  awaited?: readonly number[];
}>;

/** The required ports that are closed. `problem` is empty while the process may just be starting. */
export type PortFinding = Readonly<{
  kind: RequiredPorts['kind'];
  closed: ClosedPorts;
  problem: string;
}>;

type Options = Readonly<{
  task: () => Task;
  readPorts: ReadPorts;
  clock: Clock;
  /** How long the process has already been running. */
  ranMs: number;
  signal: AbortSignal;
  /** Called with the open ports after each check. */
  onRead?: (open: ReadonlySet<string>) => void;
  onChange: () => void;
}>;

/** Polls the ports of a task until the process listens on the required ones. */
export class PortWatch {
  readonly #options: Options;
  readonly #startedAtMs: number;
  #expected: RequiredPorts;
  #finding: PortFinding | undefined;
  #isPolling = false;

  constructor(options: Options) {
    this.#options = options;
    this.#startedAtMs = options.clock.monotonicMs() - options.ranMs;
    this.#expected = requiredPorts(options.task());
    this.#finding = portFinding(this.#expected, new Set(), new Set(), 0);
    void this.#poll();
  }

  /** As in Swarm, a task outside of Compose stacks can publish a port without listening at all. */
  get finding(): PortFinding | undefined {
    const isSilent = this.#finding?.kind === 'published' && !this.#finding.closed.listensElsewhere;
    const isAllowed = isSilent && !hasComposeLifecycle(this.#options.task().serviceLabels);
    return isAllowed ? undefined : this.#finding;
  }

  /** Checks again if the task requires other ports now. */
  taskChanged(): void {
    const expected = requiredPorts(this.#options.task());
    if (sameValue(expected, this.#expected)) return;
    this.#expected = expected;
    void this.check();
  }

  async check(): Promise<void> {
    const { readPorts, clock, signal, onChange } = this.#options;
    const { tcp, udp } = this.#expected;
    if (tcp.length + udp.length === 0 && this.#finding === undefined) return;
    const [open, loopback] = [await readPorts(), await readPorts('loopback')];
    // The ports of a process that has exited are closed, whether or not it ever listened.
    if (signal.aborted) return;
    this.#options.onRead?.(open);
    const ranMs = clock.monotonicMs() - this.#startedAtMs;
    const finding = portFinding(this.#expected, open, loopback, ranMs);
    const before = this.finding;
    this.#finding = finding;
    if (!sameValue(before, this.finding)) onChange();
    void this.#poll();
  }

  async #poll(): Promise<void> {
    if (this.#isPolling) return;
    this.#isPolling = true;
    const { clock, signal } = this.#options;
    const sinceMs = clock.monotonicMs();
    while (this.#finding !== undefined && !signal.aborted) {
      const { share, maxMs } = PAUSES[this.#expected.kind];
      const pauseMs = Math.max(MIN_PAUSE_MS, (clock.monotonicMs() - sinceMs) * share);
      await sleepOrAbort(clock, Math.min(maxMs, pauseMs), signal);
      if (this.#finding !== undefined) await this.check();
    }
    this.#isPolling = false;
  }
}

/** Returns the ports of the task's routes, or else the targets of its published ports. */
export function requiredPorts(task: Task): RequiredPorts {
  const routed = routePorts(routesOfTask(task));
  const awaited = task.awaitedPorts?.ports;
  if (awaited !== undefined) {
    const kind = routed.length > 0 ? 'route' : 'published';
    return { kind, tcp: [...new Set([...routed, ...awaited])], udp: [], awaited };
  }
  if (routed.length > 0) return { kind: 'route', tcp: routed, udp: [] };
  const ports = canObserveTargets(task) ? task.ports : [];
  const targets = (wanted: string) => {
    const own = ports.filter(({ protocol }) => (protocol || 'tcp') === wanted);
    return [...new Set(own.map(({ targetPort }) => targetPort))].sort((a, b) => a - b);
  };
  return { kind: 'published', tcp: targets('tcp'), udp: targets('udp') };
}

/**
 * Reports whether the task's sockets show if its published ports work. A task that administers its network can forward
 * ports without a socket, as VPN gateways do. A job is not expected to listen.
 */
function canObserveTargets({ spec, ports, jobIteration }: Task): boolean {
  const { capabilityAdd = [], labels = {} } = spec?.container ?? {};
  return (
    jobIteration === undefined &&
    !usesHostNetwork(spec) &&
    !ports.some(({ protocol }) => protocol === 'sctp') &&
    !containerOptions(labels).privileged &&
    !capabilityAdd.some((name) => /^(CAP_)?(NET_ADMIN|ALL)$/i.test(name))
  );
}

const WORDING = {
  awaited: {
    uses: 'an address of the service uses',
    remedy: 'correct the port, or change the application in the same deployment',
  },
  route: {
    uses: 'the HTTP route uses',
    remedy: 'set "port" in x-http, or the label shoal.http.port',
  },
  published: {
    uses: 'the service publishes container',
    remedy: 'correct the target port, which is the last number in "ports" or --publish',
  },
};

/** Compares the required ports with those that the process listens on. Returns undefined if they are open. */
export function portFinding(
  { kind, tcp, udp, awaited }: RequiredPorts,
  reachable: ReadonlySet<string>,
  loopback: ReadonlySet<string>,
  ranMs: number,
): PortFinding | undefined {
  if (tcp.length === 0) return protocolFinding(udp, reachable, ranMs);
  const open = tcpPorts(reachable);
  const ports = tcp.filter((port) => !reachable.has(`${port}/tcp`));
  if (ports.length === 0) return undefined;
  // Files often publish ports that the application opens only on demand, such as those for TLS, FTP data or a debugger.
  const isServing = ports.length < tcp.length || udp.some((port) => reachable.has(`${port}/udp`));
  if (kind === 'published' && isServing) return undefined;
  const local = ports.filter((port) => loopback.has(`${port}/tcp`));
  const listensElsewhere = local.length > 0 || open.length > 0;
  const finding = { kind, closed: { ports, listensElsewhere } };
  if (ranMs < (listensElsewhere ? OTHER_PORT_MS : PUBLISHED_MS)) return { ...finding, problem: '' };
  const { uses, remedy } =
    WORDING[ports.some((port) => awaited?.includes(port)) ? 'awaited' : kind];
  const reason =
    local.length > 0
      ? 'listens there only on localhost: make it listen on 0.0.0.0'
      : listensElsewhere
        ? `listens on ${portsText(open)}: ${remedy}`
        : silenceText(kind, ports, reachable, loopback);
  const closed = portsText(local.length > 0 ? local : ports);
  return { ...finding, problem: `${uses} ${closed}, but the container ${reason}` };
}

/** A UDP socket can open on demand, so a closed one is a finding only if the process uses its port for TCP. */
function protocolFinding(
  udp: readonly number[],
  reachable: ReadonlySet<string>,
  ranMs: number,
): PortFinding | undefined {
  const ports = udp.filter((port) => reachable.has(`${port}/tcp`));
  if (ports.length === 0 || udp.some((port) => reachable.has(`${port}/udp`))) return undefined;
  const problem = `${WORDING.published.uses} ${portsText(ports)} for UDP, but the container listens there only for TCP: remove "/udp" from the port`;
  const closed = { ports, listensElsewhere: true };
  return { kind: 'published', closed, problem: ranMs < OTHER_PORT_MS ? '' : problem };
}

/** Describes a container that has no reachable TCP port. UDP sockets on other ports than `wanted` can belong to clients. */
function silenceText(
  kind: RequiredPorts['kind'],
  wanted: readonly number[],
  reachable: ReadonlySet<string>,
  loopback: ReadonlySet<string>,
): string {
  if (wanted.some((port) => reachable.has(`${port}/udp`))) {
    const remedy =
      kind === 'route' ? 'publish the port instead, with "/udp"' : 'append "/udp" to the port';
    return `listens there only for UDP: ${remedy}`;
  }
  const local = tcpPorts(loopback).filter((port) => port !== NAMESERVER_PORT);
  if (local.length > 0)
    return `listens only on localhost so far, on ${portsText(local)}: see its logs`;
  return `does not listen on any ${reachable.size > 0 ? 'TCP ' : ''}port yet: see its logs`;
}

export function portsText(ports: readonly number[]): string {
  const more = ports.length > MAX_LISTED_PORTS ? ' and others' : '';
  return `${ports.length === 1 ? 'port' : 'ports'} ${ports.slice(0, MAX_LISTED_PORTS).join(', ')}${more}`;
}

export function tcpPorts(ports: ReadonlySet<string>): number[] {
  const tcp = [...ports].filter((port) => port.endsWith('/tcp'));
  return tcp.map((port) => Number.parseInt(port, 10)).sort((a, b) => a - b);
}
