// Keeps a task of a new version unready until it serves as well as the previous version did. Also records the ports on
// which a task works, from which the managers derive the trial of the next version.
import { doubledMs } from '../../../shared/async/backoff.ts';
import { within } from '../../../shared/async/within.ts';
import { type Clock, sleepOrAbort } from '../../../shared/clock.ts';
import type { Listeners, Task } from '../../../shared/gen/shoal/v1/objects.ts';
import { sameValue } from '../../../shared/model/equal.ts';
import {
  MAINTENANCE_STATUS,
  NO_RESPONSE,
  PROBE_INTERVAL_MS,
} from '../../../shared/model/http/probe.ts';
import { followRedirects } from '../../../shared/model/http/redirects.ts';
import { routePorts } from '../../../shared/model/http/routes.ts';
import { routesOfTask } from '../../../shared/model/http/service-routes.ts';
import { MAX_STARTUP_MS } from '../../../shared/model/service/readiness.ts';
import type { Reason } from '../../../shared/reasons/codes.ts';
import type { ReadPorts } from './listening.ts';
import { type Page, pageOf } from './pages.ts';
import {
  addressFor,
  awaitedBy,
  type CheckPort,
  type CheckResult,
  HANDSHAKE_PATH,
  timedCheck,
} from './port-check.ts';
import { tcpPorts } from './port-watch.ts';

type Options = Readonly<{
  task: () => Task;
  readPorts: ReadPorts;
  checkPort: CheckPort;
  clock: Clock;
  /** How long the process has already been running. */
  ranMs: number;
  signal: AbortSignal;
  /** Reports whether another task of the service is ready. */
  hasOtherBackend: () => boolean;
  /** Reports whether the process listens on none of the targets of its published ports. */
  lacksTarget: () => boolean;
  /** Called with what an unready task is waiting for. */
  onWait: (message: Reason | 'started') => void;
  /** Called when the result of `addTo` has changed outside of a wait. */
  onChange: () => void;
}>;

/** What a task has yet to do. A closed port has no `awaited`, because the port watch explains it. */
type Obstacle = Readonly<{ awaited?: string; status?: number }>;

/** The only task of a service gets traffic after this time despite its errors, because its other pages may work. */
const MAX_ERROR_MS = 20_000;
/** A faster trial saves the status that reports the wait. */
const QUICK_MS = 500;
const TRIAL_PAUSES = { firstMs: 100, lastMs: 1_000 };
/** A first version can fail until its database has imported its data. These attempts span four minutes. */
const LEARNING = { attempts: 8, firstMs: 2_000, lastMs: 128_000 };

export class Trial {
  readonly #options: Options;
  readonly #startedAtMs: number;
  readonly #working = new Set<number>();
  readonly #learning = new Set<number>();
  /** Set while the trial is in progress. */
  #obstacle: Obstacle | undefined;
  #reported: Reason | 'started' | undefined;

  constructor(options: Options) {
    this.#options = options;
    this.#startedAtMs = options.clock.monotonicMs() - options.ranMs;
  }

  /** Set while the task returns a server error. */
  get failure(): Reason | undefined {
    const { awaited = '', status } = this.#obstacle ?? {};
    return status === undefined ? undefined : { code: 'not-responding', awaited, status };
  }

  /** Adds the results of the probes to a task's listeners. */
  addTo(listeners: Listeners): Listeners {
    const errorStatus = this.#obstacle?.status;
    return {
      ...listeners,
      ...(this.#obstacle && { unresponsive: true }),
      ...(this.#working.size > 0 && {
        working: { ports: [...this.#working].sort((a, b) => a - b) },
      }),
      ...(errorStatus !== undefined && { errorStatus }),
    };
  }

  /** Records the result of another request for a port's page, which saves a probe. */
  note(port: number, result: CheckResult): void {
    if (typeof result !== 'string' && result.location === '' && works(result.status))
      this.#working.add(port);
  }

  /** Resolves when the task can get traffic, or on abort. A task that fails is probed until it works. */
  async untilAdmitted(): Promise<void> {
    const { task, clock } = this.#options;
    if (task().trial === undefined) return;
    this.#obstacle = {};
    const admitted = Promise.withResolvers<void>();
    this.#run(admitted.resolve).then(admitted.resolve, admitted.reject);
    if (!(await within(clock, QUICK_MS, admitted.promise))) this.#reportWait();
    await admitted.promise;
  }

  /** Finds out in the background which of these open ports work. */
  learn(ports: readonly number[]): void {
    for (const port of ports) {
      if (this.#learning.has(port) || pageOf(this.#options.task(), port) === undefined) continue;
      this.#learning.add(port);
      void this.#learn(port);
    }
  }

  async #run(admit: () => void): Promise<void> {
    const { clock, signal, hasOtherBackend, onChange } = this.#options;
    let isAdmitted = false;
    let errorsSinceMs: number | undefined;
    for (let round = 1; ; round += 1) {
      const [before, found] = [this.#obstacle, await this.#findObstacle(round)];
      if (signal.aborted) return;
      const nowMs = clock.monotonicMs();
      const status = found?.status;
      if (status !== undefined) errorsSinceMs ??= nowMs;
      const isLate = nowMs - (errorsSinceMs ?? nowMs) >= MAX_ERROR_MS;
      this.#obstacle = isLate && status === MAINTENANCE_STATUS ? undefined : found;
      if (isAdmitted && !sameValue(before, this.#obstacle)) onChange();
      if (this.#obstacle === undefined) return;
      // Without another backend, a closed port or a missing response is no reason to keep clients away.
      isAdmitted ||= (status === undefined || isLate) && !hasOtherBackend();
      if (isAdmitted) admit();
      else this.#reportWait();
      const isOld = nowMs - this.#startedAtMs >= MAX_STARTUP_MS;
      await sleepOrAbort(clock, isOld ? PROBE_INTERVAL_MS : doubledMs(round, TRIAL_PAUSES), signal);
    }
  }

  async #findObstacle(round: number): Promise<Obstacle | undefined> {
    const { readPorts, lacksTarget } = this.#options;
    const task = this.#options.task();
    const { workingPorts = [], hasOpenTarget } = task.trial ?? {};
    if (hasOpenTarget && lacksTarget()) return {};
    const open = tcpPorts(await readPorts());
    const routed = routePorts(routesOfTask(task));
    // A server that has left a working port has to work on the ports that replace it.
    const hasMoved = workingPorts.some((port) => !open.includes(port) && !routed.includes(port));
    const isRequired = (port: number) =>
      workingPorts.includes(port) || (hasMoved && !task.predecessor?.ports.includes(port));
    for (const port of new Set([...routed, ...open])) {
      const page = pageOf(task, port);
      if (page === undefined || !isRequired(port) || this.#working.has(port)) continue;
      if (!open.includes(port)) return {};
      const { status } = await this.#get(port, page, round);
      const awaited = awaitedBy({ port, request: page.request });
      if (!works(status)) return status === 0 ? { awaited } : { awaited, status };
      this.#working.add(port);
    }
    return undefined;
  }

  #reportWait(): void {
    const { clock, onWait } = this.#options;
    const { awaited } = this.#obstacle ?? {};
    const isOld = clock.monotonicMs() - this.#startedAtMs >= MAX_STARTUP_MS;
    const wait: Reason | 'started' =
      awaited === undefined
        ? 'started'
        : isOld
          ? { code: 'not-responding', awaited, isHeld: true }
          : { code: 'awaits-response', awaited, seconds: MAX_STARTUP_MS / 1000 };
    const message = this.failure ?? wait;
    if (!sameValue(message, this.#reported)) onWait(message);
    this.#reported = message;
  }

  async #learn(port: number): Promise<void> {
    const { task, clock, signal, onChange } = this.#options;
    for (let round = 1; !signal.aborted && !this.#working.has(port); round += 1) {
      const page = pageOf(task(), port);
      if (page === undefined) return;
      const { status, isOtherProtocol } = await this.#get(port, page, round);
      if (works(status) && !signal.aborted) {
        this.#working.add(port);
        return onChange();
      }
      if (isOtherProtocol || round === LEARNING.attempts) return;
      await sleepOrAbort(clock, doubledMs(round, LEARNING), signal);
    }
  }

  /** Requests a page, and follows its redirects within the site. The status is 0 if there is no HTTP response. */
  async #get(port: number, { request, base }: Page, round: number) {
    const url = URL.parse(request.path === HANDSHAKE_PATH ? base : base + request.path);
    let isOtherProtocol = false;
    if (url === null) return { status: 0, isOtherProtocol };
    const pathOf = ({ origin, pathname }: URL) =>
      `${origin}${pathname}`.startsWith(`${base}/`)
        ? `${origin}${pathname}`.slice(base.length)
        : undefined;
    const address = addressFor(this.#options.task(), round);
    const { status } = await followRedirects({ url, path: request.path, pathOf }, async (path) => {
      const check = { address, port, request: { ...request, path } };
      const result = await timedCheck(this.#options, check, round);
      isOtherProtocol = result === 'responded' || result === 'closed';
      return typeof result === 'string' ? NO_RESPONSE : { ...NO_RESPONSE, ...result };
    });
    return { status, isOtherProtocol };
  }
}

const works = (status: number): boolean => status > 0 && status < 500;
