import type { Clock } from '../../../shared/clock.ts';
import { messageOf, ShoalError } from '../../../shared/errors.ts';
import type {
  AssignmentChange,
  Assignments,
  Host,
} from '../../../shared/gen/shoal/v1/dispatcher.ts';
import {
  type Network,
  type Task,
  TaskState,
  type TaskStatus,
} from '../../../shared/gen/shoal/v1/objects.ts';
import { TASK_ID_LABEL } from '../../../shared/labels/names.ts';
import type { Log } from '../../../shared/log.ts';
import { isAttachment } from '../../../shared/model/network/attachment.ts';
import { portKey } from '../../../shared/model/network/port-key.ts';
import { isBetweenRuns } from '../../../shared/model/service/restart-policy.ts';
import { isTerminal } from '../../../shared/model/service/task-state.ts';
import { keyOf } from '../../../shared/topics/keys.ts';
import type { LocalTask } from '../../api/engine/types.ts';
import { removeWithVolumes } from '../../containers/common/remove-container.ts';
import {
  NO_TASK_DEFAULTS,
  type TaskDefaults,
  withTaskDefaults,
} from '../../containers/common/task-defaults.ts';
import type { Container } from '../../containers/runtime/types.ts';
import type { SilentHosts } from '../../network/model/paths.ts';
import type { MeasuredTask } from '../load-metrics/types.ts';
import type { LogSource } from '../logs/publisher.ts';
import { type AssignmentFile, AssignmentSaver } from './assignment-saver.ts';
import { type Assigned, AssignmentSet, valueOfKind, viewUpdateOf } from './assignment-set.ts';
import { adoptedTask, attachedTask, detachTask, hasOnlyNodeLocalNetworks } from './attach.ts';
import { BootGate, type BootGateDeps } from './boot-gate.ts';
import { DriverSecrets, type FetchSecret } from './driver-secrets.ts';
import { keepableVolumes } from './kept-volumes.ts';
import { type AppliedRevisions, LoadBalancerSync } from './load-balancer-sync.ts';
import { localTasksOf } from './local-tasks.ts';
import { changesForStatus, changesForStopped } from './own-endpoints.ts';
import { type ContactFile, PartitionGuard } from './partition-guard.ts';
import {
  formerListeners,
  formerWriters,
  hostClaims,
  type StoppingTask,
  writtenSources,
} from './predecessors.ts';
import { ProgressDelay } from './progress-delay.ts';
import { Revocations } from './revocations.ts';
import { type RunnerDeps, TaskRunner } from './runner.ts';
import { completions, type OwnItems, savedRoutesProblem, waitingServices } from './saved-items.ts';
import type { StartedTask } from './shared-network.ts';
import { UnreachableEndpoints } from './unreachable-endpoints.ts';

export type TaskManagerDeps = Readonly<
  Omit<
    RunnerDeps,
    | 'secret'
    | 'config'
    | 'network'
    | 'loadBalancerSync'
    | 'driverSecrets'
    | 'startedTasks'
    | 'formerWriters'
    | 'formerListeners'
    | 'untilAdmitted'
  > &
    BootGateDeps & {
      /** If omitted, secrets from drivers are unavailable. */
      fetchSecret?: FetchSecret;
      /** The daemon's defaults for tasks, if any. */
      defaults?: TaskDefaults;
      /** The HTTP proxy, whose applied revision includes that of the data plane. */
      proxy?: AppliedRevisions & {
        readonly isRunning?: boolean;
        assignments(message: Assignments, assigned: Assigned): void;
      };
      file: AssignmentFile;
      /** If omitted, the time without managers counts from the start of this process. */
      contactFile?: ContactFile;
      clock: Clock;
      log: Log;
    }
>;

const WITHOUT_MANAGERS: FetchSecret = () =>
  Promise.reject(
    new ShoalError('unavailable', 'cannot fetch a secret from its driver: no manager is available'),
  );

/**
 * Manages all tasks on this host, with one runner each. The managers' assignments are authoritative. Containers left by
 * an earlier agent process are adopted first, so that they are neither started twice nor stopped needlessly.
 */
export class TaskManager {
  readonly #deps: TaskManagerDeps;
  readonly #set = new AssignmentSet();
  readonly #runners = new Map<string, TaskRunner>();
  /** The last status that each runner has reported. */
  readonly #reported = new Map<string, TaskStatus>();
  readonly #driverSecrets: DriverSecrets;
  readonly #loadBalancerSync: LoadBalancerSync;
  readonly #guard: PartitionGuard;
  readonly #statuses: ProgressDelay;
  readonly #saver: AssignmentSaver;
  readonly #revocations: Revocations;
  readonly #boot: BootGate;
  /** Task containers that have not been matched to an assignment yet. */
  #orphans = new Map<string, Container>();
  readonly #orphanRemovals = new Set<Promise<void>>();
  readonly #unreachable: UnreachableEndpoints;
  #dataPathPort = 4789;
  #blocksEgress = false;
  #synchronized = false;
  /** Whether the proxy follows the set. Until then, a proxy that an earlier shoald started stays unchanged. */
  #configuresProxy = false;
  #routesProblem: string | undefined;
  #hasWaitingRoutes = false;
  /**
   * The network attachment tasks of standalone containers. They have no `TaskRunner`, because the code that creates a
   * standalone container manages its attachments.
   */
  #attachments = new Map<string, Task>();

  constructor(deps: TaskManagerDeps) {
    this.#deps = deps;
    this.#unreachable = new UnreachableEndpoints(deps.host.nodeId, this.#set);
    this.#saver = new AssignmentSaver(this.#set, deps);
    this.#revocations = new Revocations(this.#saver);
    this.#boot = new BootGate(this.#set, deps);
    this.#driverSecrets = new DriverSecrets(deps.fetchSecret ?? WITHOUT_MANAGERS);
    this.#statuses = new ProgressDelay(
      deps.clock,
      deps.report,
      (serviceId) =>
        [...this.#runners.values()].filter(
          (one) => one.isStarting && one.task.serviceId === serviceId,
        ).length,
    );
    this.#loadBalancerSync = new LoadBalancerSync(deps.proxy ?? deps.dataPlane, deps.clock);
    // A task that waits after a boot has no process, and keeps its container until a leader decides.
    const tasks = () =>
      [...this.#runners.values()].flatMap(({ task }) =>
        this.#boot.isWaiting(task.id) ? [] : task,
      );
    this.#guard = new PartitionGuard(deps, tasks, (task, afterMs) => {
      const facts = { task: task.id, service: task.serviceName, afterMs };
      deps.log.warn(
        'task stopped: the node was disconnected from the managers for longer than the service allows',
        facts,
      );
      this.#runners.get(task.id)?.update({ ...task, desiredState: TaskState.SHUTDOWN });
    });
  }

  /**
   * Adopts the existing task containers, using the saved assignments to find their tasks. Containers without a saved
   * task are kept until the managers send assignments.
   */
  async adopt(): Promise<void> {
    const { runtime, dataPlane, file, host } = this.#deps;
    const saved = await file.load();
    this.#orphans = new Map(
      (await runtime.list()).flatMap((container) => {
        const taskId = container.config.labels[TASK_ID_LABEL];
        return taskId === undefined ? [] : [[taskId, container] as const];
      }),
    );
    if (saved !== undefined) this.#set.apply(saved);
    const isStopped = (id: string) => {
      const task = valueOfKind('task', this.#set.item(keyOf.task(id)));
      if (task !== undefined && isAttachment(task)) return false;
      return !['running', 'paused'].includes(this.#orphans.get(id)?.state.status ?? '');
    };
    this.#set.apply(this.#localMessage(changesForStopped(this.#set, host.nodeId, isStopped)));
    const kept = this.#set
      .tasks()
      .filter((task) => this.#orphans.has(task.id))
      .map((task) => this.#withDefaults(task));
    const named = new Map(kept.map((task) => [task.id, task]));
    this.#setView();
    const adopted = dataPlane.adopt(
      [...this.#orphans].flatMap(([id, container]) => {
        if (!isOnDataPlane(container)) return [];
        const task = named.get(id);
        return task === undefined
          ? attachedTask(id, container.config)
          : adoptedTask(task, host, container.config);
      }),
    );
    if (saved === undefined && this.#orphans.size === 0) {
      // There is nothing to adopt, so a node that joins can open its session while the data plane sets up the host.
      adopted.catch((error) =>
        this.#deps.log.debug('the data plane stopped during setup', { error: messageOf(error) }),
      );
      return;
    }
    await adopted;
    for (const task of kept) this.#add(task);
    this.#guard.resume();
  }

  /** Records that the managers confirmed this host as alive at the given monotonic time. */
  seen(atMs: number): void {
    this.#guard.seen(atMs);
    this.#boot.seen(atMs);
  }

  /** Records that a session has opened or ended. */
  setConnected(isConnected: boolean): void {
    this.#boot.setLeader(isConnected ? 'expected' : 'none');
    for (const [id, status] of this.#reported) this.#followStatus(id, status);
  }

  /** Starts the saved tasks and routes if no leader is found. Call it after `adopt`. */
  fallBackToSaved(signal: AbortSignal): Promise<void> {
    return this.#boot.run((own) => this.#useSaved(own), signal);
  }

  /** Why the proxy cannot serve all of its routes without a leader. */
  get routesProblem(): string | undefined {
    return this.#routesProblem;
  }

  /** Whether a route lacks a certificate or a credential that other nodes can have. An expired certificate affects all nodes. */
  get hasWaitingRoutes(): boolean {
    return this.#routesProblem !== undefined && this.#hasWaitingRoutes;
  }

  /** Writes the changes of the assignments that are not saved yet. Call it after the session has closed. */
  close(): Promise<void> {
    return this.#saver.close();
  }

  /** Stops or resumes the traffic between this host's tasks and those that overlay traffic cannot reach. */
  setUnreachableNodes(nodeIds: readonly string[]): void {
    this.#changeEndpoints(this.#unreachable.setNodes(nodeIds));
  }

  /** Applies the results of this node's probes, also while it has no manager. */
  setSilentHosts(silent: SilentHosts): void {
    this.#changeEndpoints(this.#unreachable.setSilent(silent));
  }

  get reach(): Pick<UnreachableEndpoints, 'cutOffNodes' | 'isListed' | 'items'> {
    return this.#unreachable;
  }

  assignments(message: Assignments): void {
    const diff = this.#set.apply(message);
    this.#saver.saveSoon(message);
    this.#revoke(diff.revoked);
    if (message.complete) {
      this.#configuresProxy = true;
      this.#routesProblem = undefined;
      this.#boot.setLeader('current');
    }
    const local = this.#unreachable.filter(message);
    const { dataPlane } = this.#deps;
    if (message.complete) this.#setView();
    else if (diff.networkChanged) dataPlane.updateView(viewUpdateOf(local, this.#dataPathPort));
    this.#updateProxy(local);
    if (message.complete) {
      this.#loadBalancerSync.renewed(this.#set.revision);
      this.#attachments = new Map();
    }
    for (const id of diff.removedTasks) this.#attachments.delete(id);
    for (const task of diff.tasks) if (isAttachment(task)) this.#attachments.set(task.id, task);
    const tasks = diff.tasks
      .filter((task) => !isAttachment(task))
      .map((task) => this.#withDefaults(task));
    this.#adoptNamed(tasks);
    const added = tasks.filter(({ id }) => !this.#runners.has(id));
    for (const task of tasks)
      this.#runners.get(task.id)?.update(task, this.#set.drainWaitsFor(task.id));
    for (const id of diff.removedTasks) this.#runners.get(id)?.remove();
    if (message.complete) {
      this.#synchronized = true;
      // Remove the runners of saved tasks that are no longer assigned.
      const listed = new Set(diff.tasks.map(({ id }) => id));
      for (const [id, runner] of this.#runners) if (!listed.has(id)) runner.remove();
    }
    // New tasks begin after the stops of this message, so that they wait for the ports and data of those tasks.
    for (const task of added) this.#add(task);
    if (message.complete) void this.#dropOrphans();
    if (tasks.length > 0) this.#guard.check();
    this.#boot.wake();
  }

  /** Returns the attachment tasks of this host's standalone containers, and the store index that they reflect. */
  get attachments(): Readonly<{ byId: ReadonlyMap<string, Task>; revision: number }> {
    return { byId: this.#attachments, revision: this.#set.revision };
  }

  /** Returns the cluster networks assigned to this host. This also works while no manager is reachable. */
  networks(): readonly Network[] {
    return this.#set.networks();
  }

  hasRoutes(): boolean {
    return this.#set.hasRoutes();
  }

  networkPeers(networkId: string): readonly Host[] {
    return this.#set.networkPeers(networkId);
  }

  /** Calls `TaskRunner.expectRestart`. Returns false if no task has the container. */
  expectRestart(containerId: string): boolean {
    const runner = this.#runners.values().find((each) => each.containerId === containerId);
    runner?.expectRestart();
    return runner !== undefined;
  }

  /** Calls `TaskRunner.keepVolumes` for each task. */
  async keepVolumes(): Promise<void> {
    await Promise.all([...this.#runners.values()].map((runner) => runner.keepVolumes()));
  }

  /** Whether a running task would start again after a reboot. */
  get hasRestartingTasks(): boolean {
    return this.#runners.values().some((runner) => runner.restartsAfterReboot);
  }

  /** Calls `TaskRunner.reportHostShutdown` for each task. Returns whether any task has reported files. */
  async reportHostShutdown(signal: AbortSignal): Promise<boolean> {
    const runners = [...this.#runners.values()];
    return (await Promise.all(runners.map((one) => one.reportHostShutdown(signal)))).includes(true);
  }

  /** Calls `TaskRunner.close` for each task. */
  endRestarts(): void {
    for (const runner of this.#runners.values()) runner.close();
  }

  /** Reports whether a container has an anonymous volume that its slot keeps once it is written. */
  canKeepVolumes({ config }: Container): boolean {
    const task = this.task(config.labels[TASK_ID_LABEL] ?? '');
    return task !== undefined && keepableVolumes(task, config).length > 0;
  }

  setDataPathPort(port: number): void {
    if (port !== 0) this.#dataPathPort = port;
  }

  /** Rejects the outbound connections of all tasks. Call it before the first assignments. */
  blockEgress(): void {
    this.#blocksEgress = true;
  }

  #setView(): void {
    const { dataPlane, host } = this.#deps;
    const view = this.#set.view(host.nodeId, this.#dataPathPort);
    dataPlane.setView(this.#blocksEgress ? { ...view, blocksEgress: true } : view);
    this.#updateDataPlane(this.#unreachable.differences());
  }

  #changeEndpoints(changes: AssignmentChange[]): void {
    this.#updateDataPlane(changes);
    if (changes.length > 0 && this.#configuresProxy) this.#updateProxy(this.#localMessage(changes));
  }

  /** Returns a message with changes that this node has derived itself. */
  #localMessage(changes: AssignmentChange[]): Assignments {
    const { revision } = this.#set;
    return { complete: false, appliesTo: 0, resultsIn: 0, revision, changes, more: false };
  }

  /** Changes the set without a leader. The first message of the next session replaces the result. */
  #applyLocally(changes: AssignmentChange[]): void {
    if (changes.length === 0) return;
    const message = this.#localMessage(changes);
    this.#set.apply(message);
    this.#changeEndpoints(this.#unreachable.filter(message).changes);
  }

  #useSaved(own: OwnItems | undefined): void {
    const { proxy, diskState, log } = this.#deps;
    if (own !== undefined) {
      this.#applyLocally(completions(this.#set, own));
      for (const [id, status] of this.#reported) this.#followStatus(id, status);
    }
    // A proxy that a leader has configured since the boot has certificates that the saved items lack.
    const hasMore = own === undefined && diskState?.() === 'confirmed';
    if (proxy?.isRunning && (hasMore || this.#set.proxySettings() === undefined)) return;
    this.#configuresProxy = true;
    this.#updateProxy({ ...this.#localMessage([]), complete: true });
    this.#routesProblem = savedRoutesProblem(this.#set.items(), own?.summary);
    this.#hasWaitingRoutes = waitingServices(this.#set.items(), own?.summary).size > 0;
    if (this.#routesProblem !== undefined) log.warn(this.#routesProblem);
  }

  /** Without a leader, this node's own statuses decide which of its tasks receive traffic from it. */
  #followStatus(taskId: string, status: TaskStatus): void {
    const task = this.#boot.hasLeader ? undefined : this.task(taskId);
    if (task !== undefined) this.#applyLocally(changesForStatus(this.#set, task, status));
  }

  #report(task: Task, status: TaskStatus): void {
    this.#followStatus(task.id, status);
    const send = () => this.#statuses.report(task, status);
    if (!isTerminal(status.state)) return void send();
    const ended = this.#set.markEnded(task.id);
    if (ended !== undefined) {
      this.#saver.saveSoon({ complete: false, changes: [{ key: keyOf.task(task.id) }] });
      this.#revoke([ended]);
    }
    this.#revocations.afterSave(task.id, send);
  }

  #revoke(tasks: readonly Task[]): void {
    this.#revocations.add(tasks, (id) => valueOfKind('task', this.#set.item(keyOf.task(id))));
  }

  #updateDataPlane(changes: AssignmentChange[]): void {
    if (changes.length === 0) return;
    const { revision } = this.#set;
    this.#deps.dataPlane.updateView(viewUpdateOf({ revision, changes }, this.#dataPathPort));
  }

  #updateProxy(message: Assignments): void {
    this.#deps.proxy?.assignments(message, {
      proxySettings: () => this.#set.proxySettings(),
      networks: () => this.#set.networks(),
      items: () => this.#unreachable.items(),
    });
  }

  task(taskId: string): Task | undefined {
    return this.#runners.get(taskId)?.task;
  }

  /** Returns the container with a task's log. For the record of an earlier run, it also returns the times of that run. */
  logSourceOf(taskId: string): LogSource | undefined {
    const { exitOf, status } = valueOfKind('task', this.#set.item(`task/${taskId}`)) ?? {};
    const { containerId, task } = this.#runners.get(exitOf ?? taskId) ?? {};
    if (containerId === undefined || task === undefined) return undefined;
    const { atMs = 0, startedAtMs = atMs } = status ?? {};
    const run = exitOf === undefined ? undefined : { startedAtMs, atMs };
    return { containerId, serviceId: task.serviceId, run };
  }

  /** Returns this host's tasks with the state that it observes. This also works while no manager is reachable. */
  localTasks(): LocalTask[] {
    return localTasksOf(this.#set.tasks(), (id) => this.#runners.has(id), this.#reported);
  }

  /** Reports whether an assigned task mounts a volume or a host path. */
  hasVolumes(): boolean {
    return this.#set.tasks().some(({ spec }) => spec?.container?.mounts.length);
  }

  /** Returns the image references of all tasks on this host, as their services specify them. */
  images(): string[] {
    return [...this.#runners.values()].flatMap(({ task }) => task.spec?.container?.image ?? []);
  }

  /** Returns the host-mode ports that tasks on this node publish, as `tcp/80`. */
  hostPorts(): string[] {
    const ports = [...this.#runners.values()].flatMap(({ task }) => task.ports);
    return ports.filter(({ publishMode }) => publishMode === 'host').map(portKey);
  }

  /** Returns the local tasks whose metrics should be sampled, with their containers if those exist. */
  measured(): MeasuredTask[] {
    const samplings = this.#set.samplings();
    if (samplings.size === 0) return [];
    const measured: MeasuredTask[] = [];
    for (const [taskId, { task, containerId }] of this.#runners) {
      const sampling = samplings.get(task.serviceId);
      if (sampling === undefined) continue;
      const { serviceId, resources, requests } = sampling;
      measured.push({ taskId, serviceId, containerId, resources, requests });
    }
    return measured;
  }

  /** Stops and removes the containers of all tasks. Called when the node leaves the cluster. */
  async removeAll(): Promise<void> {
    this.#guard.close();
    const runners = [...this.#runners.values()];
    for (const runner of runners) runner.remove();
    // Remove unmatched containers even if no assignments were ever received.
    this.#synchronized = true;
    await Promise.allSettled([...runners.map(({ done }) => done), this.#dropOrphans()]);
    // The caller deletes the assignment file next. A later write would be mistaken for the assignments of the next
    // cluster.
    await this.#saver.stop();
  }

  #startedTasks(): StartedTask[] {
    return [...this.#runners.values()].flatMap(({ task, containerId, isStarted }) =>
      isStarted && containerId !== undefined ? { task, containerId } : [],
    );
  }

  /** Returns the promises of the stopping tasks that `select` chooses. An orphaned container can have any data or port. */
  #awaited(
    task: Task,
    select: (task: Task, stopping: readonly StoppingTask[]) => StoppingTask[],
    others: readonly StoppingTask[] = [],
  ): Promise<void>[] {
    const stopping = [...this.#runners.values()].flatMap((runner) => runner.stopping ?? []);
    return [
      ...select(task, [...stopping, ...others]).map(({ released }) => released),
      ...this.#orphanRemovals,
    ];
  }

  #withDefaults(task: Task): Task {
    return withTaskDefaults(task, this.#deps.defaults ?? NO_TASK_DEFAULTS);
  }

  /**
   * Adopts the networking of running containers whose tasks were missing from the saved assignments. The ports of these
   * tasks are unknown until the managers send the tasks again.
   */
  #adoptNamed(tasks: readonly Task[]): void {
    const { dataPlane, host, log } = this.#deps;
    const attached = tasks.flatMap((task) => {
      const container = this.#orphans.get(task.id);
      return container !== undefined && isOnDataPlane(container)
        ? adoptedTask(task, host, container.config)
        : [];
    });
    if (attached.length === 0) return;
    dataPlane.adopt(attached).catch((error) =>
      log.warn('failed to restore the network attachments of running tasks', {
        error: messageOf(error),
      }),
    );
  }

  #add(task: Task): void {
    const existing = this.#orphans.get(task.id);
    this.#orphans.delete(task.id);
    const { log } = this.#deps;
    if (existing === undefined && isTerminal(task.status?.state ?? TaskState.NEW)) return;
    const runner = new TaskRunner(
      {
        ...this.#deps,
        loadBalancerSync: this.#loadBalancerSync,
        driverSecrets: this.#driverSecrets,
        startedTasks: () => this.#startedTasks(),
        formerWriters: (own) =>
          writtenSources(own).length === 0
            ? []
            : this.#awaited(own, formerWriters, this.#revocations.unsaved),
        formerListeners: (own) =>
          hostClaims(own).length === 0 ? [] : this.#awaited(own, formerListeners),
        secret: (id) => this.#set.secret(id),
        config: (id) => this.#set.config(id),
        network: (id) => this.#set.network(id),
        hasBackend: (serviceId) => this.#set.hasBackend(serviceId),
        report: (id, status) => {
          if (isTerminal(status.state) || isBetweenRuns({ status }))
            this.#driverSecrets.release(id);
          this.#reported.set(id, status);
          this.#report(task, status);
        },
        untilAdmitted: async (...request) => {
          const result = await this.#boot.untilAdmitted(...request);
          this.#guard.check();
          return result;
        },
      },
      task,
      existing,
      this.#set.drainWaitsFor(task.id),
    );
    this.#runners.set(task.id, runner);
    runner.done
      .catch((error) => log.error('task runner failed', { task: task.id, error: messageOf(error) }))
      .finally(() => {
        this.#driverSecrets.release(task.id);
        if (this.#runners.get(task.id) !== runner) return;
        this.#runners.delete(task.id);
        this.#reported.delete(task.id);
      });
  }

  async #dropOrphans(): Promise<void> {
    if (!this.#synchronized) return;
    const { log } = this.#deps;
    const orphans = [...this.#orphans];
    if (orphans.length === 0) return;
    this.#orphans.clear();
    const removals = orphans.map(([taskId, container]) =>
      Promise.all([
        removeWithVolumes(this.#deps, container.config.id),
        detachTask(this.#deps, taskId, container.config.id),
      ]).catch((error) =>
        log.warn('failed to remove an orphaned container', {
          container: container.config.id,
          error: messageOf(error),
        }),
      ),
    );
    const removed: Promise<void> = Promise.all(removals).then(() => {
      this.#orphanRemovals.delete(removed);
    });
    this.#orphanRemovals.add(removed);
    await removed;
  }
}

function isOnDataPlane({ state, config }: Container): boolean {
  if (config.network.mode !== 'netns' || config.networkOwnerId !== undefined) return false;
  return !['exited', 'dead'].includes(state.status) && !hasOnlyNodeLocalNetworks(config);
}
