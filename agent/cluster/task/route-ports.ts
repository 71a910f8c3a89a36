import { type Clock, sleepOrAbort } from '../../../shared/clock.ts';
import type { ClosedPorts, Task } from '../../../shared/gen/shoal/v1/objects.ts';
import { sameValue } from '../../../shared/model/equal.ts';
import { routePorts } from '../../../shared/model/http/routes.ts';
import { routesOfTask } from '../../../shared/model/http/service-routes.ts';
import { OTHER_PORT_MS, PUBLISHED_MS, type ReadPorts } from './listening.ts';

/** The pause between checks is a hundredth of the time for which a port has been closed, within these limits. */
const PAUSE = { minMs: 250, maxMs: 5_000 };
const MAX_LISTED_PORTS = 5;

/** The ports of a task's routes that are closed. `problem` is empty while the process may just be starting. */
export type PortFinding = Readonly<{ closed: ClosedPorts; problem: string }>;

type Options = Readonly<{
  task: () => Task;
  readPorts: ReadPorts;
  clock: Clock;
  /** How long the process has already been running. */
  ranMs: number;
  signal: AbortSignal;
  onChange: () => void;
}>;

/** Polls the ports of a task's HTTP routes until the process listens on all of them. */
export class RoutePorts {
  readonly #options: Options;
  readonly #startedAtMs: number;
  #expected: readonly number[];
  #finding: PortFinding | undefined;
  #isPolling = false;

  constructor(options: Options) {
    this.#options = options;
    this.#startedAtMs = options.clock.monotonicMs() - options.ranMs;
    this.#expected = portsOf(options.task());
    this.#finding = portFinding(this.#expected, [], [], 0);
    void this.#poll();
  }

  get finding(): PortFinding | undefined {
    return this.#finding;
  }

  /** Checks again if the task's routes have other ports now. */
  taskChanged(): void {
    const expected = portsOf(this.#options.task());
    if (sameValue(expected, this.#expected)) return;
    this.#expected = expected;
    void this.check();
  }

  async check(): Promise<void> {
    const { readPorts, clock, signal, onChange } = this.#options;
    if (this.#expected.length === 0 && this.#finding === undefined) return;
    const [open, loopback] = [tcpPorts(await readPorts()), tcpPorts(await readPorts('loopback'))];
    // The ports of a process that has exited are closed, whether or not it ever listened.
    if (signal.aborted) return;
    const ranMs = clock.monotonicMs() - this.#startedAtMs;
    const finding = portFinding(this.#expected, open, loopback, ranMs);
    if (sameValue(finding, this.#finding)) return;
    this.#finding = finding;
    onChange();
    void this.#poll();
  }

  async #poll(): Promise<void> {
    if (this.#isPolling) return;
    this.#isPolling = true;
    const { clock, signal } = this.#options;
    const sinceMs = clock.monotonicMs();
    while (this.#finding !== undefined && !signal.aborted) {
      const pauseMs = Math.max(PAUSE.minMs, (clock.monotonicMs() - sinceMs) / 100);
      await sleepOrAbort(clock, Math.min(PAUSE.maxMs, pauseMs), signal);
      if (this.#finding !== undefined) await this.check();
    }
    this.#isPolling = false;
  }
}

/** Compares the ports of a task's routes with those that its process listens on. Returns undefined if all are open. */
export function portFinding(
  expected: readonly number[],
  open: readonly number[],
  loopback: readonly number[],
  ranMs: number,
): PortFinding | undefined {
  const ports = expected.filter((port) => !open.includes(port));
  if (ports.length === 0) return undefined;
  const local = ports.filter((port) => loopback.includes(port));
  const listensElsewhere = local.length > 0 || open.length > 0;
  const closed = { ports, listensElsewhere };
  if (ranMs < (listensElsewhere ? OTHER_PORT_MS : PUBLISHED_MS)) return { closed, problem: '' };
  const route = `the HTTP route uses ${portsText(local.length > 0 ? local : ports)}, but the container`;
  if (local.length > 0)
    return {
      closed,
      problem: `${route} listens there only on localhost: make it listen on 0.0.0.0`,
    };
  const problem = listensElsewhere
    ? `${route} listens on ${portsText(open)}: set "port" in x-http, or the label shoal.http.port`
    : `${route} does not listen on any port yet: see its logs`;
  return { closed, problem };
}

function portsText(ports: readonly number[]): string {
  const more = ports.length > MAX_LISTED_PORTS ? ' and others' : '';
  return `${ports.length === 1 ? 'port' : 'ports'} ${ports.slice(0, MAX_LISTED_PORTS).join(', ')}${more}`;
}

function portsOf(task: Task): number[] {
  return routePorts(routesOfTask(task));
}

function tcpPorts(ports: ReadonlySet<string>): number[] {
  const tcp = [...ports].filter((port) => port.endsWith('/tcp'));
  return tcp.map((port) => Number.parseInt(port, 10)).sort((a, b) => a - b);
}
