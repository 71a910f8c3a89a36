import { aborted } from '../../../shared/async/abort.ts';
import { within } from '../../../shared/async/within.ts';
import { type Clock, sleep } from '../../../shared/clock.ts';
import { isShoalError, messageOf } from '../../../shared/errors.ts';
import {
  type Healthcheck,
  type Listeners,
  type Task,
  TaskState,
} from '../../../shared/gen/shoal/v1/objects.ts';
import type { Log } from '../../../shared/log.ts';
import { KILLED_EXIT_CODE } from '../../../shared/model/container/signal.ts';
import { remainingGraceMs, stopGraceMs } from '../../../shared/model/http/stop-time.ts';
import { hasComposeLifecycle } from '../../../shared/model/service/lifecycle.ts';
import { incompleteDataText } from '../../../shared/model/volume/incomplete-data.ts';
import type { Diagnosis, Reason, ReasonOf } from '../../../shared/reasons/codes.ts';
import { monitorHealth } from '../../containers/common/health.ts';
import type { HealthStore } from '../../containers/common/health-store.ts';
import { type Outcome, stopContainer } from '../../containers/common/stop-container.ts';
import { withImageHealthcheck } from '../../containers/runtime/spec/image-defaults.ts';
import type { ContainerConfig, Runtime } from '../../containers/runtime/types.ts';
import type { Images } from '../../image/types.ts';
import type { DataPlane } from '../../network/model/types.ts';
import { containerSpec } from './container-config.ts';
import type { Drain } from './drain.ts';
import { type Evidence, type FailedProbe, withProbe } from './health-diagnosis.ts';
import {
  importLimitMs,
  importPorts,
  ownWrites,
  untilImported,
  type WriteDeps,
} from './import-watch.ts';
import {
  expectedPorts,
  type ReadPendingInput,
  type ReadPorts,
  runsImageServer,
  untilReady,
} from './listening.ts';
import type { LoadBalancerSync } from './load-balancer-sync.ts';
import type { CheckResult, PortCheck } from './port-check.ts';
import { type PortFinding, PortWatch } from './port-watch.ts';
import { runPreStop } from './pre-stop.ts';
import { Readiness } from './readiness.ts';
import { serverPorts, watchForServer } from './server-watch.ts';
import { networkOwnerName } from './shared-network.ts';
import type { Killed, Progress, Result } from './state-machine.ts';
import { Trial } from './trial.ts';

export type TaskProcessDeps = Readonly<{
  runtime: Runtime;
  dataPlane: Pick<DataPlane, 'untilBroken'>;
  images: Images;
  health: HealthStore;
  portReader: (pid: number) => ReadPorts;
  checkPort: (pid: number, check: PortCheck, signal: AbortSignal) => Promise<CheckResult>;
  pendingInput: ReadPendingInput;
  hasNewFiles: WriteDeps['hasNewFiles'];
  openFiles: WriteDeps['openFiles'];
  ignoresSignal?: (pid: number, signal: number) => boolean;
  /** Reports whether a service has a ready task. */
  hasBackend?: (serviceId: string) => boolean;
  /** Reports whether clients may be waiting for a service's first task. */
  isHeld?: (serviceId: string) => boolean;
  loadBalancerSync: Pick<LoadBalancerSync, 'caughtUp'>;
  clock: Clock;
  log: Log;
}>;

type TaskProcessOptions = Readonly<{
  containerId: string;
  pid: number;
  /** Returns the latest version of the task. */
  task: () => Task;
  /** The number of the process's run. */
  restarts: number;
  /** Whether the task has been ready before, in this run or an earlier one. */
  wasReady: boolean;
  drain: Drain;
  onProgress: (event: Progress) => void;
  /** Called when `portFinding` has changed. */
  onPortsChanged: () => void;
  /** Called when `listeners` or `isSilent` of a ready task has changed. */
  onListenersChanged: () => void;
  /** Called when `diagnosis` or `listensUnhealthy` has changed. */
  onDiagnosis: () => void;
  /** Called when `isImporting` has become false. */
  onImportEnded: () => void;
  /** Called when the process has not exited soon after its stop signal. */
  onSlowStop: (reason: ReasonOf<'stop-slow'>) => void;
  /** Aborts when the task is removed. A removal does not wait for an import. */
  removal: AbortSignal;
}>;

const WAIT_RETRY_MS = 200;
/**
 * Maximum time for hosts to remove an unhealthy task from load balancing. Keeping it alive longer would not help its
 * clients.
 */
const UNHEALTHY_DRAIN_MS = 300;

/** Exists while a process may be importing its new data. */
type DataImport = {
  readonly ports: readonly string[];
  /** Resolves to whether the process listens afterwards. */
  readonly ended: Promise<boolean>;
  readonly isWriting: () => Promise<boolean>;
  /** True if the process is the image's server, or a stop has found that it has written to the data. */
  isLikely: boolean;
};

/** Monitors, drains and stops the main process of a task's container. */
export class TaskProcess {
  /** Whether the process is stopped because the task whose network it shares has stopped. */
  hasLostNetwork = false;
  readonly #deps: TaskProcessDeps;
  readonly #options: TaskProcessOptions;
  readonly #exited = new AbortController();
  readonly #exit: Promise<Outcome>;
  #readiness: Readiness | undefined;
  #trial: Trial | undefined;
  #hasBeenHealthy = false;
  /** Called when the task has changed. */
  #onTaskChanged: () => void = () => undefined;
  #portWatch: PortWatch | undefined;
  /** The observations from failed probes. Cleared when the task is healthy. */
  #evidence: Evidence | undefined;
  #server: Diagnosis | undefined;
  #isUnchecked = false;
  #dataImport: DataImport | undefined;
  /** Reports whether the process may still be filling its new data. That ends when it listens or, without a port, is healthy. */
  #isInitializing = () => false;
  #onFirstHealthy: () => void = () => undefined;
  #interruptedWrites: readonly string[] = [];

  constructor(deps: TaskProcessDeps, options: TaskProcessOptions) {
    this.#deps = deps;
    this.#options = options;
    this.#exit = this.#waitForExit(options.containerId, this.#exited.signal).finally(() =>
      this.#exited.abort(),
    );
    // Prevent an unhandled rejection. Operations that await the exit receive the error, but nothing awaits it if the
    // task has already failed.
    this.#exit.catch(() => undefined);
  }

  /** Whether the readiness check gave up, and the process has not listened on any port since. */
  get isSilent(): boolean {
    return this.#readiness?.isSilent === true;
  }

  get listeners(): Listeners | undefined {
    const listeners = this.#readiness?.listeners;
    return listeners && (this.#trial?.addTo(listeners) ?? listeners);
  }

  get missingResponse(): Reason | undefined {
    return this.#trial?.failure ?? this.#readiness?.missingResponse;
  }

  get isImporting(): boolean {
    return this.#dataImport?.isLikely === true;
  }

  /** The targets of the empty mounts that the process was filling when it failed. */
  get interruptedWrites(): readonly string[] {
    return this.#interruptedWrites;
  }

  get portFinding(): PortFinding | undefined {
    return this.#portWatch?.finding;
  }

  /** Whether the task has the Compose life cycle, and neither its service nor its image has a health check. */
  get isUnchecked(): boolean {
    return this.#isUnchecked;
  }

  /** The likely cause of a failed health check, if more is known than the check's output. */
  get checkFault(): Diagnosis | undefined {
    const diagnosis = this.#evidence?.diagnosis;
    return diagnosis?.code === 'check-fails' ? undefined : diagnosis;
  }

  /** Why the task has not become ready or has not exited, once that has lasted for a few seconds. */
  get diagnosis(): Diagnosis | undefined {
    return this.#server ?? (this.#evidence?.isDue ? this.#evidence.diagnosis : undefined);
  }

  get listensUnhealthy(): boolean {
    return this.#evidence?.listensUnhealthy === true;
  }

  taskChanged(): void {
    this.#portWatch?.taskChanged();
    this.#onTaskChanged();
  }

  /**
   * Returns the warning for stopping a Compose service's task that has data and has not been healthy yet. Such a task
   * may be importing, migrating or recovering its data, so a failing health check does not stop it.
   */
  #incompleteData(): string | undefined {
    const { serviceLabels, spec } = this.#options.task();
    if (this.#wasHealthy() || !hasComposeLifecycle(serviceLabels)) return undefined;
    return incompleteDataText(spec?.container?.mounts);
  }

  /** After a restart of the agent, only the status from the managers shows that this run has been healthy. */
  #wasHealthy(): boolean {
    const { state = TaskState.NEW, restarts = 0 } = this.#options.task().status ?? {};
    return (
      this.#hasBeenHealthy || (restarts === this.#options.restarts && state >= TaskState.RUNNING)
    );
  }

  #addEvidence(probe: FailedProbe, check: Healthcheck): void {
    const [before, listenedUnhealthy] = [this.diagnosis, this.listensUnhealthy];
    this.#evidence = withProbe(this.#evidence, probe, check);
    const after = this.diagnosis;
    const isSame = before?.code === after?.code && before?.isCertain === after?.isCertain;
    if (!isSame || listenedUnhealthy !== this.listensUnhealthy) this.#options.onDiagnosis();
  }

  /**
   * Runs the readiness and health checks until the process exits, `stop` aborts or the task becomes unhealthy.
   * `uptimeMs` is how long the process has already been running.
   */
  async monitor(uptimeMs: number, stop: AbortSignal): Promise<Result> {
    const { runtime, clock, portReader } = this.#deps;
    const { containerId, pid, task, onProgress, onPortsChanged: onChange } = this.#options;
    const signal = AbortSignal.any([this.#exited.signal, stop]);
    const config = (await runtime.get(containerId))?.config;
    const image = config && (await this.#deps.images.get(config.imageId))?.config;
    const readPorts = portReader(pid);
    const exposed = task().ignoresExposed ? [] : (image?.exposedPorts ?? []);
    const isServer = runsImageServer(containerSpec(task()), image);
    if (config?.newDataPaths?.length)
      this.#watchImport(config, { exposed, isServer }, readPorts, uptimeMs);
    const portWatch = new PortWatch({
      task,
      readPorts,
      clock,
      ranMs: uptimeMs,
      signal,
      onRead: (open) => this.#readiness?.recordAwaited(open),
      onChange,
    });
    this.#portWatch = portWatch;
    const expected = expectedPorts(task(), isServer ? exposed : []);
    void watchForServer({
      ports: serverPorts(task(), image?.exposedPorts ?? []),
      readPorts,
      clock,
      signal,
      onChange: (diagnosis) => {
        this.#server = diagnosis;
        this.#options.onDiagnosis();
      },
    });
    const check = withImageHealthcheck(containerSpec(task()).healthcheck, image?.healthcheck);
    const isCompose = hasComposeLifecycle(task().serviceLabels);
    this.#isUnchecked = isCompose && (check?.test[0] ?? 'NONE') === 'NONE';
    const checkedSinceMs = clock.monotonicMs();
    const firstVerdict = new AbortController();
    const failed = new AbortController();
    const waiting = {
      clock,
      signal: AbortSignal.any([signal, firstVerdict.signal]),
      ranMs: uptimeMs,
      isAwaited: () => this.#deps.isHeld?.(task().serviceId) === true,
    };
    const checking = {
      ...waiting,
      signal: AbortSignal.any([signal, failed.signal]),
      task,
      readPorts,
      checkPort: (one: PortCheck, within: AbortSignal) => this.#deps.checkPort(pid, one, within),
      hasOtherBackend: () => this.#deps.hasBackend?.(task().serviceId) === true,
      onWait: (message: Reason | 'started') => onProgress({ kind: 'not-ready', message }),
      onChange: this.#options.onListenersChanged,
    };
    const lacksTarget = () => portWatch.finding?.kind === 'published';
    const trial =
      expected && check?.test[0] !== 'NONE' ? new Trial({ ...checking, lacksTarget }) : undefined;
    this.#trial = trial;
    let isAdmitted = false;
    const learn = () => isAdmitted && trial?.learn(this.#readiness?.listeners?.ports ?? []);
    const readiness =
      expected &&
      new Readiness({
        ...checking,
        expected,
        hasUnreadInput: async () =>
          ['unaccepted', 'unread'].includes(await this.#deps.pendingInput(pid)),
        onResponse: (port, result) => trial?.note(port, result),
        onChange: () => {
          learn();
          checking.onChange();
        },
      });
    this.#readiness = readiness;
    const verdicts = monitorHealth({
      runtime,
      clock,
      containerId,
      check,
      onFailure: async (output, isUnhealthy) => {
        if (!isCompose || !check || !expected || this.#wasHealthy()) return;
        const [reachable, loopback] = [await readPorts(), await readPorts('loopback')];
        const ranMs = clock.monotonicMs() - checkedSinceMs;
        const ports = { reachable, loopback, servicePorts: expected.ports };
        this.#addEvidence({ output, isUnhealthy, ranMs, ...ports }, check);
      },
      up: async () => readiness?.wait(),
      // Many checks pass before the process listens, and an early success would then send it clients too soon.
      probesEarlyAfter: async () => {
        const notYet = () => undefined;
        if (expected === undefined) return;
        const { earlier: _, ...declared } = expected;
        await untilReady(readPorts, declared, { ...waiting, notYet, isPatient: true });
      },
      goesOn: true,
      book: this.#deps.health,
      signal: AbortSignal.any([signal, failed.signal]),
    });
    const unhealthy = new Promise<Result>((resolve, reject) => {
      const fail = (output: string) => {
        failed.abort();
        resolve({ kind: 'unhealthy', output });
      };
      const follow = async () => {
        for await (const { healthy, output } of verdicts) {
          firstVerdict.abort();
          this.#onTaskChanged = () => undefined;
          if (healthy) {
            const isFirst = !this.#hasBeenHealthy;
            this.#hasBeenHealthy = true;
            this.#evidence = undefined;
            if (isFirst) this.#onFirstHealthy();
            if (isFirst) await readiness?.watch();
            await portWatch.check();
            if (isFirst && !this.#options.wasReady) await trial?.untilAdmitted();
            isAdmitted = true;
            learn();
            if (!failed.signal.aborted) onProgress({ kind: 'healthy' });
          } else if (this.#incompleteData() === undefined) {
            return fail(output);
          } else {
            onProgress({ kind: 'initializing', output });
            // The saved assignments of a restarted agent can predate the task's first successful check.
            this.#onTaskChanged = () => this.#incompleteData() ?? fail(output);
          }
        }
      };
      follow().catch(reject);
    });
    // List the exit first in the race, so that a process that has already exited is not drained or signalled.
    const result = await Promise.race<Result>([
      this.#exit.then((outcome) => ({ kind: 'exited', outcome })),
      aborted(stop).then(() => {
        const hasCheck = this.#deps.health.get(containerId) !== undefined;
        const incompleteData = hasCheck ? this.#incompleteData() : undefined;
        return { kind: 'stop-requested', ...(incompleteData && { incompleteData }) };
      }),
      unhealthy,
      this.#untilNetworkOwnerStops(signal),
      this.#untilNetworksLost(failed),
    ]);
    const hasFailed =
      result.kind === 'exited' && result.outcome.exitCode !== 0 && !result.outcome.isHostShutdown;
    if (hasFailed && config && this.#isInitializing())
      this.#interruptedWrites = (await this.#ownWrites(config)) ?? [];
    const hasImported = result.kind === 'stop-requested' && (await this.#waitForImport());
    return hasImported ? { kind: 'stop-requested' } : result;
  }

  /** Returns undefined if the writes are unknown. */
  #ownWrites(config: ContainerConfig, sinceMs?: number): Promise<string[] | undefined> {
    return ownWrites(config, this.#deps, sinceMs).catch((error: unknown) => {
      this.#deps.log.warn('cannot check the writes of a task', { error: messageOf(error) });
      return undefined;
    });
  }

  #watchImport(
    config: ContainerConfig,
    { exposed, isServer }: Readonly<{ exposed: readonly string[]; isServer: boolean }>,
    readPorts: ReadPorts,
    ranMs: number,
  ): void {
    const { clock } = this.#deps;
    const task = this.#options.task();
    const ports = importPorts(task, exposed);
    let isImported = false;
    this.#isInitializing = () =>
      ranMs < importLimitMs(task) && !(ports.length > 0 ? isImported : this.#wasHealthy());
    if (ports.length === 0) {
      this.#onFirstHealthy = () => void this.#recordInitialized();
      return;
    }
    const { signal } = this.#exited;
    const isWriting = async (sinceMs?: number) =>
      (await this.#ownWrites(config, sinceMs))?.length !== 0;
    const ended = untilImported({
      task,
      ports,
      readPorts,
      isWriting,
      clock,
      ranMs,
      signal,
    }).finally(() => {
      this.#dataImport = undefined;
      isImported = !signal.aborted;
      if (!isImported) return;
      void this.#recordInitialized();
      this.#options.onImportEnded();
    });
    this.#dataImport = { ports, ended, isWriting, isLikely: isServer };
  }

  /** Stores that the data is initialized, so that an agent that finds the container after a reboot does not doubt it. Never rejects. */
  async #recordInitialized(): Promise<void> {
    const { runtime, log } = this.#deps;
    try {
      await runtime.configure(this.#options.containerId, { newDataPaths: [] });
    } catch (error) {
      log.warn('cannot record that a task has initialized its data', { error: messageOf(error) });
    }
  }

  /** Delays a requested stop while the process may be importing. Returns true if it has waited until the process listens. */
  async #waitForImport(): Promise<boolean> {
    const { removal, task, onProgress } = this.#options;
    const dataImport = this.#dataImport;
    if (dataImport === undefined || removal.aborted) return false;
    dataImport.isLikely ||= await dataImport.isWriting();
    if (!dataImport.isLikely) return false;
    const { ports, ended } = dataImport;
    onProgress({ kind: 'awaits-import', ports, limitMs: importLimitMs(task()) });
    return Promise.race([ended, aborted(removal).then(() => false)]);
  }

  /** Resolves when the task has lost its networks permanently. Only a new namespace repairs that. */
  async #untilNetworksLost(checks: AbortController): Promise<Result> {
    const { task, onProgress } = this.#options;
    const problem = await this.#deps.dataPlane.untilBroken(task().id);
    checks.abort();
    // The managers can still have a status from before a restart of the agent, in which the task is ready.
    onProgress({ kind: 'not-ready', message: 'stopping' });
    return { kind: 'unhealthy', output: `the task has lost its networks: ${problem}` };
  }

  /** Resolves when the task whose network namespace this task has joined stops. Otherwise, it never settles. */
  async #untilNetworkOwnerStops(signal: AbortSignal): Promise<Result> {
    const service = networkOwnerName(this.#options.task());
    const never = new Promise<never>(() => undefined);
    if (service === undefined) return never;
    const own = await this.#deps.runtime.get(this.#options.containerId);
    const ownerId = own?.config.networkOwnerId;
    if (own === undefined || ownerId === undefined) return never;
    const owner = await this.#deps.runtime.get(ownerId);
    // An owner that has restarted since this process started can have another namespace.
    const hasRestarted =
      owner?.config.runs?.restarts && owner.state.startedAtMs > own.state.startedAtMs;
    try {
      if (!hasRestarted) await this.#waitForExit(ownerId, signal);
    } catch (error) {
      if (signal.aborted) return never;
      if (!isShoalError(error, 'not-found')) throw error;
    }
    this.hasLostNetwork = true;
    return {
      kind: 'unhealthy',
      output: `the task of ${service} whose network it shares has stopped`,
    };
  }

  /** Waits briefly for the nodes to remove an unhealthy task from load balancing. Never rejects. */
  async withdraw(): Promise<void> {
    const { task, drain } = this.#options;
    if (task().networks.length === 0) return;
    await within(this.#deps.clock, UNHEALTHY_DRAIN_MS, Promise.race([this.#exit, drain.passed()]));
  }

  /** Waits until the task receives no new connections, or until the process exits. */
  async drain(): Promise<Result> {
    const { pid, task, drain, onProgress } = this.#options;
    const hasExited = await drain.endsBy(this.#exit, task(), {
      waits: (nodes) => onProgress({ kind: 'drain-slow', nodes }),
      loadBalancerSync: () => this.#deps.loadBalancerSync.caughtUp(),
      pendingInput: () => this.#deps.pendingInput(pid),
      isHeld: () => this.#deps.isHeld?.(task().serviceId) === true,
      hasOtherBackend: () => this.#deps.hasBackend?.(task().serviceId) === true,
    });
    return hasExited ? { kind: 'exited', outcome: await this.#exit } : { kind: 'done' };
  }

  /** Runs the pre-stop command and then stops the process. The two share the grace period. */
  async stop(): Promise<Result> {
    const { containerId, pid, task, drain, onSlowStop } = this.#options;
    const stop = {
      containerId,
      stopSignal: containerSpec(task()).stopSignal,
      exit: this.#exit,
      ...(drain.requestWaitMs > 0 && { graceMs: remainingGraceMs(task(), drain.requestWaitMs) }),
    };
    const remaining = await runPreStop(this.#deps, task(), stop);
    const seconds = stopGraceMs(task()) / 1000;
    let killed: Killed | undefined;
    const ignored = (signal: number) =>
      this.#deps.ignoresSignal?.(pid, signal) ? { isIgnored: true } : {};
    const onSlow = (graceMs: number, signal: number) =>
      onSlowStop({ code: 'stop-slow', seconds: Math.round(graceMs / 1000), ...ignored(signal) });
    const beforeKill = (signal: number) => {
      // A grace period of zero asks for the kill.
      if (seconds > 0) killed = { code: 'stop-killed', seconds, ...ignored(signal) };
    };
    const outcome = await stopContainer(this.#deps, { ...stop, ...remaining, onSlow, beforeKill });
    // The process can exit between the end of the grace period and the kill.
    return { kind: 'exited', outcome, ...(outcome.exitCode === KILLED_EXIT_CODE && { killed }) };
  }

  /** Waits for a container to exit, retrying while containerd is unavailable. */
  async #waitForExit(containerId: string, signal: AbortSignal): Promise<Outcome> {
    for (;;) {
      try {
        return await this.#deps.runtime.wait(containerId, signal);
      } catch (error) {
        if (!isShoalError(error, 'unavailable')) throw error;
        await sleep(this.#deps.clock, WAIT_RETRY_MS, signal);
      }
    }
  }
}
