// Decides when a task without a health check is ready. Many servers open their port before they have loaded, so the
// task also has to respond. See "Readiness" in the README.
import { doubledMs } from '../../../shared/async/backoff.ts';
import { within } from '../../../shared/async/within.ts';
import { alignedMs, type Clock, sleepOrAbort } from '../../../shared/clock.ts';
import { type Listeners, type Task, TaskState } from '../../../shared/gen/shoal/v1/objects.ts';
import { PROBE_INTERVAL_MS } from '../../../shared/model/http/probe.ts';
import { routePorts } from '../../../shared/model/http/routes.ts';
import { routesOfTask } from '../../../shared/model/http/service-routes.ts';
import { isUnresponsive, MAX_STARTUP_MS } from '../../../shared/model/service/readiness.ts';
import type { Reason } from '../../../shared/reasons/codes.ts';
import {
  type ExpectedPorts,
  isListening,
  lackingPorts,
  type ReadPorts,
  readinessDelayMs,
  untilReady,
} from './listening.ts';
import { pageOf } from './pages.ts';
import {
  addressFor,
  awaitedBy,
  type CheckPort,
  type CheckResult,
  type PortCheck,
  timedCheck,
} from './port-check.ts';
import { portsText, tcpPorts } from './port-watch.ts';

type Options = Readonly<{
  task: () => Task;
  expected: ExpectedPorts;
  readPorts: ReadPorts;
  checkPort: CheckPort;
  clock: Clock;
  /** How long the process has already been running. It is 0 unless an earlier agent process has started it. */
  ranMs: number;
  signal: AbortSignal;
  /** Reports whether clients are waiting for the task. */
  isAwaited: () => boolean;
  /** Reports whether another task of the service is ready. */
  hasOtherBackend: () => boolean;
  /** Reports whether the process has left a connection unaccepted or unread. */
  hasUnreadInput: () => Promise<boolean>;
  /** Called with what the task is waiting for, unless it is ready at once. */
  onWait: (message: Reason | 'started') => void;
  /** Called with the result of each request. */
  onResponse: (port: number, result: CheckResult) => void;
  /** Called when the result has changed after the task became ready. */
  onChange: () => void;
}>;

/** A shorter wait is not explained to a deployment. */
const SLOW_MS = 2_000;
/** A faster response saves the status that reports the wait. */
const QUICK_RESPONSE_MS = 500;
/** The wait for a response if the predecessor never sent one either. */
const DOUBTFUL_RESPONSE_MS = 3_000;
const RETRY_PAUSES = { firstMs: 50, lastMs: 1_000 };
/** How long after its start the ports of a ready task are watched, if it has not opened any. */
const SILENT_WATCH_MS = 600_000;
/** The pause between two looks at the ports of a ready task is a share of its age. */
const WATCH_PAUSE = { minMs: 1_000, silentShare: 0.1, listeningShare: 0.25 };
/** The kernel assigns these ports on request, so a successor would not open the same ones. */
const EPHEMERAL_PORTS = { min: 32_768, max: 60_999 };
const MAX_RECORDED_PORTS = 16;

/** Waits for a task to listen and respond, and records the ports that its successors are expected to open. */
export class Readiness {
  readonly #options: Options;
  readonly #startedAtMs: number;
  #ports: number[] | undefined;
  #open: ReadonlySet<string> = new Set();
  #isUnresponsive = false;
  #isSilent = false;
  /** Describes the check that is in progress. */
  #awaited: string | undefined;

  constructor(options: Options) {
    this.#options = options;
    this.#startedAtMs = options.clock.monotonicMs() - options.ranMs;
  }

  /** Undefined until there is a result or a wait that a successor or an update depends on. */
  get listeners(): Listeners | undefined {
    if (this.#ports === undefined && !this.#isUnresponsive) return undefined;
    return { ports: this.#ports ?? [], unresponsive: this.#isUnresponsive };
  }

  /** Whether the wait for a port has timed out, and the process has not listened since. */
  get isSilent(): boolean {
    return this.#isSilent;
  }

  /** Set if the task listens, but has not responded yet. */
  get missingResponse(): Reason | undefined {
    const awaited = this.#awaited;
    return awaited === undefined ? undefined : { code: 'not-responding', awaited };
  }

  get #ageMs(): number {
    return this.#options.clock.monotonicMs() - this.#startedAtMs;
  }

  /** Resolves when the task has responded, when the wait has timed out, or on abort. `Task.must_respond` extends the wait. */
  async wait(): Promise<void> {
    const { task, expected, clock, signal, ranMs, hasOtherBackend, onWait, onChange } =
      this.#options;
    const isRouted = routePorts(routesOfTask(task())).length > 0;
    const { status, predecessor, mustRespond } = task();
    // A restart of the agent must not take a working task out of load balancing.
    const wasReady =
      (ranMs >= MAX_STARTUP_MS && !mustRespond) ||
      (status?.state === TaskState.RUNNING && status.healthy);
    this.#isUnresponsive = wasReady
      ? isUnresponsive(task())
      : isRouted || expected.earlier !== undefined;
    await this.#untilListening(wasReady);
    if (mustRespond && !wasReady) await this.#holdUntilListening();
    // Without another backend, a connection that waits in the listen queue is better than one that is refused.
    if (!isRouted && (this.#isSilent || !hasOtherBackend())) this.#isUnresponsive = false;
    if (!this.#isUnresponsive || signal.aborted) return;
    let isWaiting = true;
    const responded = this.#untilResponse(isRouted).then(() => {
      if (signal.aborted) return;
      this.#isUnresponsive = false;
      if (!isWaiting) onChange();
    });
    const hasOpenPort = !isRouted || [...expected.ports].some((port) => this.#open.has(port));
    if (hasOpenPort && !wasReady && !(await within(clock, QUICK_RESPONSE_MS, responded))) {
      const limitMs = predecessor?.unresponsive
        ? this.#ageMs + DOUBTFUL_RESPONSE_MS
        : MAX_STARTUP_MS;
      const awaited = () => this.#awaited ?? 'respond';
      // The managers' last status of an adopted task can be newer than the saved one.
      if (ranMs === 0 && this.#ageMs < SLOW_MS) onWait('started');
      await this.#explained(responded, limitMs, () => [awaited(), limitMs]);
      // Some servers never close an empty connection, but every server accepts it.
      const isStuck = async () => this.#isUnresponsive && (await this.#options.hasUnreadInput());
      if (mustRespond) await this.#holdWhile(isStuck, ranMs === 0 ? awaited() : undefined);
    }
    isWaiting = false;
  }

  /** Records the ports of a task that has become ready, and then those that it opens later. */
  async watch(): Promise<void> {
    this.#record(await this.#options.readPorts());
    void this.#watchLaterPorts();
  }

  /** Records the open ports among `Task.awaited_ports`, which a task can open at any age. */
  recordAwaited(open: ReadonlySet<string>): void {
    const { task, onChange } = this.#options;
    const known = this.#ports;
    const added = (task().awaitedPorts?.ports ?? []).filter(
      (port) => open.has(`${port}/tcp`) && !known?.includes(port),
    );
    if (known === undefined || added.length === 0) return;
    this.#ports = [...known, ...added].sort((a, b) => a - b);
    onChange();
  }

  async #untilListening(wasReady: boolean): Promise<void> {
    const { readPorts, onWait, ...options } = this.#options;
    const { earlier, ...declared } = options.expected;
    const expected = wasReady ? declared : options.expected;
    const read = async () => {
      this.#open = await readPorts();
      return this.#open;
    };
    const notYet = () => onWait({ code: 'not-listening', ports: [...expected.ports].join(', ') });
    const listening = untilReady(read, expected, { ...options, notYet });
    if (this.#isUnresponsive && !wasReady) {
      await this.#explained(listening, undefined, () => {
        const wanted = expected.arePublished ? expected.ports : (earlier ?? expected.ports);
        const missing = tcpPorts(wanted).filter((port) => !this.#open.has(`${port}/tcp`));
        const awaited = missing.length > 0 ? missing : tcpPorts(earlier ?? wanted);
        return [`listen on ${portsText(awaited)}`, readinessDelayMs(this.#open, expected)];
      });
    }
    this.#isSilent = (await listening) === 'silent';
  }

  async #holdUntilListening(): Promise<void> {
    const { readPorts, expected } = this.#options;
    const lacking = () => tcpPorts(new Set(lackingPorts(this.#open, expected)));
    if (lacking().length === 0) return;
    const isStuck = async () => {
      this.#open = await readPorts();
      return lacking().length > 0;
    };
    await this.#holdWhile(isStuck, `listen on ${portsText(lacking())}`);
    this.#isSilent = !isListening(this.#open, expected);
  }

  /** Keeps the task unready beyond its time limit. The wait is reported if `awaited` is set. */
  async #holdWhile(isStuck: () => Promise<boolean>, awaited: string | undefined): Promise<void> {
    const { clock, signal, onWait } = this.#options;
    for (let polls = 1; !signal.aborted && (await isStuck()); polls += 1) {
      if (polls === 1 && awaited) onWait({ code: 'not-responding', awaited, isHeld: true });
      await sleepOrAbort(clock, RETRY_PAUSES.lastMs, signal);
    }
  }

  /** Waits for `done`, but at most until the task is `untilMs` old. Reports a slow wait with its subject and its limit. */
  async #explained(
    done: Promise<unknown>,
    untilMs: number | undefined,
    describe: () => [awaited: string, limitMs: number],
  ): Promise<void> {
    const { clock, ranMs, onWait } = this.#options;
    if (await within(clock, Math.max(0, SLOW_MS - this.#ageMs), done)) return;
    const [awaited, limitMs] = describe();
    const seconds = Math.round(limitMs / 1000);
    if (ranMs === 0) onWait({ code: 'awaits-response', awaited, seconds });
    await (untilMs === undefined ? done : within(clock, Math.max(0, untilMs - this.#ageMs), done));
  }

  /** Resolves when the process has responded on each port that is checked, or on abort. */
  async #untilResponse(isRouted: boolean): Promise<void> {
    const { task, expected, readPorts, clock, signal } = this.#options;
    const passed = new Set<number>();
    for (let round = 1; !signal.aborted; round += 1) {
      const open = this.#open;
      // The routes of a task can change while it runs.
      const checks = isRouted
        ? routeChecks(task(), open)
        : tcpPorts(expected.earlier ?? open)
            .filter((port) => open.has(`${port}/tcp`))
            .map((port) => ({ port }));
      for (const check of checks.filter(({ port }) => !passed.has(port)))
        if (await this.#passes(check, round)) passed.add(check.port);
      const awaitsPort = checks.length === 0 && routePorts(routesOfTask(task())).length > 0;
      if (!awaitsPort && checks.every(({ port }) => passed.has(port))) break;
      const isLate = this.#ageMs >= MAX_STARTUP_MS;
      await sleepOrAbort(
        clock,
        isLate ? PROBE_INTERVAL_MS : doubledMs(round, RETRY_PAUSES),
        signal,
      );
      this.#open = await readPorts();
    }
    this.#awaited = undefined;
  }

  async #passes({ port, request }: Omit<PortCheck, 'address'>, round: number): Promise<boolean> {
    const { task, checkPort, signal } = this.#options;
    this.#awaited = awaitedBy({ port, request });
    const address = addressFor(task(), round);
    // A server closes an empty connection once it has read the end of the input. If the connection fails, Shoal cannot
    // learn more.
    if (request === undefined) return checkPort({ address, port }, signal).then(() => true);
    const result = await timedCheck(this.#options, { address, port, request }, round);
    this.#options.onResponse(port, result);
    return result !== 'closed' && result !== 'failed';
  }

  async #watchLaterPorts(): Promise<void> {
    const { readPorts, clock, signal, onChange } = this.#options;
    const { minMs, silentShare, listeningShare } = WATCH_PAUSE;
    const leftMs = () => (this.#ports?.length ? MAX_STARTUP_MS : SILENT_WATCH_MS) - this.#ageMs;
    while (leftMs() > 0) {
      const share = this.#ports?.length ? listeningShare : silentShare;
      const pauseMs = Math.max(minMs, Math.min(leftMs(), this.#ageMs * share));
      await sleepOrAbort(clock, alignedMs(clock, pauseMs), signal);
      if (signal.aborted) return;
      // Listing the sockets is expensive, so that is rarely done unless their number has changed.
      const maxAgeMs = this.#ports?.length ? Number.POSITIVE_INFINITY : this.#ageMs * 0.75;
      if (this.#record(await readPorts('reachable', maxAgeMs)) && !signal.aborted) onChange();
    }
  }

  /** Adds the open ports, and reports whether that has changed anything. Ports are never removed, which bounds the reports. */
  #record(open: ReadonlySet<string>): boolean {
    const { expected } = this.#options;
    const [known, wasSilent] = [this.#ports ?? [], this.#isSilent];
    const isFixed = (port: number) =>
      port < EPHEMERAL_PORTS.min || port > EPHEMERAL_PORTS.max || expected.ports.has(`${port}/tcp`);
    const ports = new Set([...known, ...tcpPorts(open).filter(isFixed)]);
    this.#ports = [...ports]
      .slice(0, Math.max(known.length, MAX_RECORDED_PORTS))
      .sort((a, b) => a - b);
    this.#isSilent &&= !isListening(open, expected);
    return this.#ports.length > known.length || this.#isSilent !== wasSilent;
  }
}

/** Returns a check for each open port of the task's routes. A port whose routes allow no probe gets no request. */
function routeChecks(task: Task, open: ReadonlySet<string>): Omit<PortCheck, 'address'>[] {
  return routePorts(routesOfTask(task))
    .filter((port) => open.has(`${port}/tcp`))
    .map((port) => ({ port, request: pageOf(task, port)?.request }));
}
