import { aborted } from '../../../shared/abort.ts';
import { type Clock, sleep } from '../../../shared/clock.ts';
import { isShoalError, messageOf, ShoalError } from '../../../shared/errors.ts';
import type { Config, Secret } from '../../../shared/gen/shoal/v1/objects.ts';
import {
  type PortConfig,
  type Task,
  TaskState,
  type TaskStatus,
} from '../../../shared/gen/shoal/v1/objects.ts';
import type { Log } from '../../../shared/log.ts';
import { isTerminal, isWanted } from '../../../shared/model/service/task-state.ts';
import { within } from '../../../shared/within.ts';
import { type Health, monitorHealth } from '../../containers/common/health.ts';
import type { HealthBook } from '../../containers/common/health-book.ts';
import type { HostNameFiles } from '../../containers/common/name-files.ts';
import {
  type AnonymousVolumes,
  removeWithVolumes,
} from '../../containers/common/remove-container.ts';
import { type Outcome, stopContainer } from '../../containers/common/stop-container.ts';
import {
  type FileContent,
  fileContents,
  type HostFacts,
  specOf,
} from '../../containers/common/task-template.ts';
import type { VolumeClaims } from '../../containers/common/volume-claims.ts';
import { withImageHealthcheck } from '../../containers/runtime/image-defaults.ts';
import type { Container, Runtime } from '../../containers/runtime/types.ts';
import type { ImagePeers } from '../../image/peers/types.ts';
import type { ImageGate } from '../../image/trust/types.ts';
import type { Images, RegistryAuth } from '../../image/types.ts';
import type { DataPlane, TaskNetworking } from '../../network/model/types.ts';
import {
  containerConfig,
  containerSpec,
  type VolumeMount,
  type VolumeRequest,
  volumeRequests,
  withImageVolumes,
} from './container-config.ts';
import { Drain } from './drain.ts';
import type { DriverSecrets } from './driver-secrets.ts';
import { expectedPorts, type HasUnread, type OpenPorts, untilReady } from './listening.ts';
import type { OwnTables } from './own-tables.ts';
import { runPreStop } from './pre-stop.ts';
import { type Note, Preparation } from './preparation.ts';
import {
  boundPorts,
  unwireTask,
  type WiredContainer,
  type WiringDeps,
  wireTask,
} from './wiring.ts';

/** The runner's dependencies on the rest of the agent. */
export type RunnerDeps = Readonly<{
  runtime: Runtime;
  images: Images;
  gate: ImageGate;
  dataPlane: DataPlane;
  hostNetworks: WiringDeps['hostNetworks'];
  volumes: VolumeSource;
  volumeClaims: VolumeClaims;
  health: HealthBook;
  openPorts: OpenPorts;
  hasUnread: HasUnread;
  ownTables: Pick<OwnTables, 'caughtUp'>;
  host: HostFacts;
  hostNames(): Promise<HostNameFiles>;
  secret(id: string): Secret | undefined;
  config(id: string): Config | undefined;
  driverSecrets: Pick<DriverSecrets, 'get'>;
  network: WiringDeps['network'];
  newContainerId(): string;
  registryAuth(encoded: string): RegistryAuth | undefined;
  /** Returns the other hosts that may have the task's image. If omitted, there are none. */
  neighboursOf?(taskId: string): ImagePeers;
  report(taskId: string, status: TaskStatus): void;
  clock: Clock;
  log: Log;
}>;

export interface VolumeSource extends AnonymousVolumes {
  /** Returns the named volume, creating it if necessary. An empty name creates an anonymous volume. */
  ensure(name: string, request: VolumeRequest): Promise<VolumeMount>;
}

const RETRY_FIRST_MS = 200;
const RETRY_MOST_MS = 10_000;
/**
 * Maximum time for hosts to remove an unhealthy task from load balancing. Keeping it alive longer would not help its
 * clients.
 */
const SICK_DRAIN_MS = 300;
const SUMMARY_CHARS = 300;

/**
 * Runs one task from assignment to removal, and reports each state change and the reason for stopping. It never starts
 * a second container for a task. If it is given a container from an earlier agent process, it resumes from that
 * container's state.
 */
export class TaskRunner {
  readonly #deps: RunnerDeps;
  readonly #stop = new AbortController();
  readonly #gone = new AbortController();
  readonly #drain: Drain;
  #task: Task;
  #containerId: string | undefined;
  #hostname: string | undefined;
  #ports: readonly PortConfig[] = [];
  /** The id of the container whose networks are attached or being attached. */
  #attached: string | undefined;
  readonly #detached = new AbortController();
  #last: TaskState = TaskState.ASSIGNED;
  #isSilent = false;
  #wake: () => void = () => undefined;
  readonly done: Promise<void>;

  constructor(
    deps: RunnerDeps,
    task: Task,
    existing: Container | undefined,
    drainWaitsFor?: string,
  ) {
    this.#deps = deps;
    this.#drain = new Drain(deps);
    this.#task = task;
    this.#containerId = existing?.config.id;
    this.#hostname = existing?.config.hostname;
    if (existing !== undefined) this.#ports = boundPorts(existing.config);
    this.update(task, drainWaitsFor);
    this.done = this.#run(existing);
  }

  get task(): Task {
    return this.#task;
  }

  get containerId(): string | undefined {
    return this.#containerId;
  }

  /**
   * Applies a newer version of the task, of which only the desired state matters. If `drainWaitsFor` is set, some hosts
   * may still send the task new connections. A stop then waits, for a limited time, for an update that clears it.
   */
  update(task: Task, drainWaitsFor?: string): void {
    this.#task = task;
    this.#drain.set(drainWaitsFor);
    if (!isWanted(task.desiredState))
      this.#stop.abort(new ShoalError('cancelled', 'the task shall stop'));
    if (task.desiredState === TaskState.REMOVE) this.#gone.abort();
    this.#wake();
  }

  /** Stops the task and removes its container, because it is no longer assigned to this node. */
  remove(): void {
    this.#drain.giveUp();
    this.#stop.abort(new ShoalError('cancelled', 'the task was removed'));
    this.#gone.abort();
    this.#wake();
  }

  async #run(existing: Container | undefined): Promise<void> {
    // If the node was down for long, the managers may have marked the task as terminal while it still runs here. Stop
    // it first.
    const isOver = isTerminal(this.#task.status?.state ?? TaskState.NEW);
    if (!isOver || existing?.state.status === 'running') {
      try {
        await this.#live(existing);
      } catch (error) {
        // An error before the start rejects the task. A later error fails it.
        if (this.#stop.signal.aborted) this.#report(TaskState.SHUTDOWN, 'shutdown');
        else if (this.#last < TaskState.STARTING)
          this.#report(TaskState.REJECTED, 'preparing', messageOf(error));
        else this.#report(TaskState.FAILED, 'started', messageOf(error));
      }
      await this.#detach();
    }
    await aborted(this.#gone.signal);
    await this.#removeContainer();
  }

  async #live(existing: Container | undefined): Promise<void> {
    if (existing === undefined) {
      this.#report(TaskState.ACCEPTED, 'accepted');
      this.#stop.signal.throwIfAborted();
      this.#report(TaskState.PREPARING, 'preparing');
      await this.#prepare();
    } else if (existing.state.status === 'created') {
      // The previous agent process did not start the container, so its network namespace may be incomplete.
      await this.#patiently(() => this.#attach(existing.config));
    } else if (existing.config.network.mode === 'netns') {
      this.#attached = existing.config.id;
    }
    const id = this.#containerId;
    if (id === undefined) throw new ShoalError('internal', 'prepared without a container');
    if (existing === undefined || existing.state.status === 'created') {
      this.#report(TaskState.READY, 'ready');
      await this.#wantedRunning();
      this.#report(TaskState.STARTING, 'starting');
      const { pid } = await this.#deps.runtime.start(id, this.#stop.signal);
      await this.#monitor(id, pid, 0);
    } else {
      this.#last = TaskState.STARTING;
      const ranMs = this.#deps.clock.now() - existing.state.startedAtMs;
      await this.#monitor(id, existing.state.pid, Math.max(0, ranMs));
    }
  }

  async #prepare(): Promise<void> {
    const { deps, signal } = { deps: this.#deps, signal: this.#stop.signal };
    const spec = containerSpec(this.#task);
    const id = deps.newContainerId();
    const steps = new Preparation(deps.clock, (waiting) =>
      this.#report(TaskState.PREPARING, 'preparing', waiting),
    );
    const makeVolumes = (requests: readonly VolumeRequest[]) =>
      steps.during('making its volumes', () =>
        Promise.all(
          requests.map(async (request) => {
            deps.volumeClaims.add(id, [request.name]);
            const made = await deps.volumes.ensure(request.name, request);
            deps.volumeClaims.add(id, [made.name]);
            return made;
          }),
        ),
      );
    try {
      const [image, wiring, volumes] = await Promise.all([
        // Do not retry the pull. The operator must see an unreachable registry, and the restart policy decides whether
        // a replacement task tries again.
        steps.during(`pulling image ${spec.image}`, async () => {
          const auth = deps.registryAuth(spec.registryAuth);
          const neighbours = deps.neighboursOf?.(this.#task.id);
          const pulled = await deps.images.ensure(spec.image, auth, signal, neighbours);
          await deps.gate.admit({ image: pulled, name: spec.image, auth, neighbours }, signal);
          return pulled;
        }),
        steps.during('connecting to its networks', (note) =>
          this.#patiently(() => this.#attach({ id }), note),
        ),
        makeVolumes(volumeRequests(this.#task, deps.host)),
      ]);
      const task = withImageVolumes(this.#task, deps.host, image);
      volumes.push(...(await makeVolumes(volumeRequests(task, deps.host).slice(volumes.length))));
      const files = await steps.during('fetching its secrets and configs', (note) =>
        this.#files(note),
      );
      const config = containerConfig({
        task,
        containerId: id,
        nowMs: deps.clock.now(),
        host: deps.host,
        image,
        wiring,
        volumes,
        files,
        networkName: (networkId) => deps.network(networkId)?.spec?.name ?? networkId,
        names: await deps.hostNames(),
      });
      const contents = files.map(({ data }) => data);
      signal.throwIfAborted();
      this.#containerId = id;
      this.#hostname = config.hostname;
      await steps.during('creating its container', (note) =>
        this.#patiently(() => deps.runtime.create(config, image, contents, signal), note),
      );
    } finally {
      deps.volumeClaims.end(id);
      steps.end();
    }
  }

  async #attach(container: WiredContainer): Promise<TaskNetworking | undefined> {
    const networks = this.#task.spec?.networks ?? [];
    if (networks.some(({ target }) => target === 'host' || target === 'none')) return undefined;
    // Another preparation step can fail concurrently. Do not attach networks after the task has been detached.
    const signal = AbortSignal.any([this.#stop.signal, this.#detached.signal]);
    signal.throwIfAborted();
    this.#attached = container.id;
    const wiring = await wireTask(this.#deps, this.#task, container, signal);
    this.#ports = wiring.hostPorts;
    return wiring;
  }

  /** Monitors the container until it exits or is stopped, and reports the outcome. */
  async #monitor(id: string, pid: number, ranMs: number): Promise<void> {
    const { runtime, clock } = this.#deps;
    const ended = new AbortController();
    const exit = this.#exitOf(id, ended.signal).finally(() => ended.abort());
    // The rejection is handled below, or ignored if this function throws first.
    exit.catch(() => undefined);
    const signal = AbortSignal.any([ended.signal, this.#stop.signal]);
    const running = (healthy: boolean, message = 'started') => {
      const container = { containerId: id, pid, exitCode: 0 };
      this.#report(TaskState.RUNNING, message, '', container, healthy);
    };
    const image = await this.#imageOf(id);
    const health = monitorHealth({
      runtime,
      clock,
      containerId: id,
      check: withImageHealthcheck(containerSpec(this.#task).healthcheck, image?.healthcheck),
      up: async () => {
        const expected = expectedPorts(this.#task, image?.exposedPorts ?? []);
        if (expected === undefined) return;
        const names = [...expected.ports].join(', ');
        const where = names && ` on ${names}`;
        const notYet = () => running(false, `started: nothing listens${where} yet`);
        const look = () => this.#deps.openPorts(pid);
        const end = await untilReady(look, expected, { clock, signal, ranMs, notYet });
        this.#isSilent = end === 'silent';
      },
      book: this.#deps.health,
      signal,
    });
    const watching = (async (): Promise<Health | undefined> => {
      for await (const verdict of health) {
        if (verdict.healthy) running(true);
        else return verdict;
      }
      return undefined;
    })();
    const end = await Promise.race([
      exit.then((outcome) => ({ kind: 'exit' as const, outcome })),
      aborted(this.#stop.signal).then(() => ({ kind: 'stop' as const })),
      watching.then((verdict) =>
        // Without a verdict, the process has exited or is being stopped. One of the other two promises settles then.
        verdict === undefined
          ? new Promise<never>(() => undefined)
          : { kind: 'sick' as const, verdict },
      ),
    ]);
    if (end.kind === 'exit' && !this.#stop.signal.aborted) {
      this.#reportExit(id, end.outcome);
      return;
    }
    if (end.kind === 'sick' && this.#last === TaskState.RUNNING) {
      // Take the task out of load balancing first, even though the managers did not request this stop.
      running(false);
      if (this.#task.networks.length > 0) {
        await within(clock, SICK_DRAIN_MS, Promise.race([exit, this.#drain.passed()]));
      }
    }
    const drain = {
      waits: (waitsFor: string) => {
        const why = `cannot stop yet: ${waitsFor} may still send it connections`;
        const container = { containerId: id, pid, exitCode: 0 };
        this.#report(TaskState.RUNNING, 'stopping', why, container, true);
      },
      ownTables: () => this.#deps.ownTables.caughtUp(),
      hasUnread: () => this.#deps.hasUnread(pid),
    };
    const isOrdered = end.kind !== 'sick' || this.#stop.signal.aborted;
    const isOver =
      end.kind === 'exit' || (isOrdered && (await this.#drain.endsBy(exit, this.#task, drain)));
    const spec = containerSpec(this.#task);
    const stop = { containerId: id, stopSignal: spec.stopSignal, exit };
    const outcome = isOver
      ? await exit
      : await stopContainer(this.#deps, {
          ...stop,
          ...(await runPreStop(this.#deps, this.#task, stop)),
        });
    const container = { containerId: id, pid: 0, exitCode: outcome.exitCode };
    if (end.kind !== 'sick') this.#report(TaskState.SHUTDOWN, 'shutdown', '', container);
    else
      this.#report(
        TaskState.FAILED,
        'unhealthy',
        `task: unhealthy container: ${summary(end.verdict.output)}`,
        container,
      );
  }

  /** Waits for the container to exit, retrying while containerd is unavailable. */
  async #exitOf(id: string, signal: AbortSignal): Promise<Outcome> {
    for (;;) {
      try {
        return await this.#deps.runtime.wait(id, signal);
      } catch (error) {
        if (!isShoalError(error, 'unavailable')) throw error;
        await sleep(this.#deps.clock, RETRY_FIRST_MS, signal);
      }
    }
  }

  async #imageOf(containerId: string) {
    const imageId = (await this.#deps.runtime.get(containerId))?.config.imageId;
    return imageId === undefined ? undefined : (await this.#deps.images.get(imageId))?.config;
  }

  #reportExit(id: string, { exitCode, oomKilled, error }: Outcome): void {
    const container = { containerId: id, pid: 0, exitCode };
    if (exitCode === 0 && !oomKilled) {
      this.#report(TaskState.COMPLETE, 'finished', '', container);
    } else {
      const cause = oomKilled ? 'out of memory' : error;
      const reason = `task: non-zero exit (${exitCode})${cause === undefined ? '' : `: ${cause}`}`;
      this.#report(TaskState.FAILED, 'started', reason, container);
    }
  }

  #report(
    state: TaskState,
    message: string,
    err = '',
    container?: { containerId: string; pid: number; exitCode: number },
    healthy = false,
  ): void {
    this.#last = state;
    const known =
      this.#containerId === undefined
        ? undefined
        : { containerId: this.#containerId, pid: 0, exitCode: 0 };
    const status = container ?? known;
    this.#deps.report(this.#task.id, {
      atMs: this.#deps.clock.now(),
      state,
      message,
      err,
      container: status && { ...status, hostname: this.#hostname },
      ports: [...this.#ports],
      healthy,
      ...(healthy && this.#isSilent && { silent: true }),
    });
  }

  /** Waits in the READY state until the desired state is RUNNING. */
  async #wantedRunning(): Promise<void> {
    while (this.#task.desiredState < TaskState.RUNNING) {
      this.#stop.signal.throwIfAborted();
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
    }
    this.#stop.signal.throwIfAborted();
  }

  #files(note: Note): Promise<FileContent[]> {
    const deps = this.#deps;
    // Keep fetched values across retries, because a driver can issue new credentials for each request.
    const fetched = new Map<string, Secret>();
    const secret = (id: string) => fetched.get(id) ?? deps.secret(id);
    return this.#patiently(async () => {
      for (const { secretId, secretName } of this.#task.spec?.container?.secrets ?? []) {
        const known = secret(secretId);
        const spec = specOf('secret', secretName, known);
        if (!known?.spec?.driver || fetched.has(secretId)) continue;
        const data = await deps.driverSecrets.get(this.#task, secretId, this.#stop.signal);
        fetched.set(secretId, { ...known, spec: { ...spec, data } });
      }
      return fileContents(this.#task, deps.host, { secret, config: deps.config });
    }, note);
  }

  /**
   * Retries `attempt` on `unavailable` errors, such as a missing network or a containerd outage, until it succeeds or
   * the task is stopped.
   */
  async #patiently<T>(attempt: () => Promise<T>, note?: Note): Promise<T> {
    for (let delayMs = RETRY_FIRST_MS; ; delayMs = Math.min(delayMs * 2, RETRY_MOST_MS)) {
      this.#stop.signal.throwIfAborted();
      try {
        return await attempt();
      } catch (error) {
        if (!isShoalError(error, 'unavailable')) throw error;
        note?.(error.message);
        await sleep(this.#deps.clock, delayMs, this.#stop.signal);
      }
    }
  }

  async #detach(): Promise<void> {
    if (this.#attached === undefined) return;
    this.#detached.abort(new ShoalError('cancelled', 'the task has ended'));
    try {
      await unwireTask(this.#deps, this.#task.id, this.#attached);
    } catch (error) {
      // This does not fail the task. Reconciliation removes any leftovers.
      this.#deps.log.warn('cannot unwire a task', { task: this.#task.id, error: messageOf(error) });
    }
  }

  async #removeContainer(): Promise<void> {
    const id = this.#containerId;
    if (id === undefined) return;
    for (let delayMs = RETRY_FIRST_MS; ; delayMs = Math.min(delayMs * 2, RETRY_MOST_MS)) {
      try {
        await removeWithVolumes(this.#deps, id);
        // The container may have exited after the host networks adopted it but before this runner did.
        await this.#deps.hostNetworks.detach(id);
        this.#deps.health.forget(id);
        return;
      } catch (error) {
        this.#deps.log.warn('cannot remove a container', {
          container: id,
          error: messageOf(error),
        });
        await sleep(this.#deps.clock, delayMs);
      }
    }
  }
}

/** Shortens output to one line for the `docker service ps` table. `docker inspect` on the container shows all of it. */
function summary(output: string): string {
  const line = output.trim().replace(/\s+/g, ' ');
  return line.length > SUMMARY_CHARS ? `${line.slice(0, SUMMARY_CHARS)}…` : line;
}
