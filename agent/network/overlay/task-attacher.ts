import { finishAll } from '../../../shared/async/finish-all.ts';
import { messageOf, ShoalError } from '../../../shared/errors.ts';
import type { Network } from '../../../shared/gen/shoal/v1/objects.ts';
import type { Log } from '../../../shared/log.ts';
import type { Kernel } from '../kernel/kernel.ts';
import { subnetsOf } from '../model/facts.ts';
import { PROXY_TASK_ID, taskNamespace } from '../model/names.ts';
import { addedSubnetCommands, type ContainerPlan, containerCommands } from './local.ts';
import type { Namespaces } from './namespaces.ts';
import type { HostSettings } from './plan.ts';
import { type Entry, markBroken, rejectAll, type TaskTable } from './task-table.ts';

/** Number of failed reconciliation rounds after which attaching a task to its networks fails. */
const ATTACH_ROUNDS = 3;

export type TaskAttacherDeps = Readonly<{ kernel: Kernel; log: Log; hostNamespace: string }>;

type PlannedTask = Readonly<{ entry: Entry; plan: ContainerPlan }>;

/** Callbacks for tasks that could not be attached. */
export type AttachFailureHandlers = Readonly<{
  /** Requests another reconciliation round to retry a task that failed to attach. */
  retry(): void;
  /** Abandons a task and removes everything that was created for it. */
  abandon(entry: Entry): void;
}>;

/**
 * Sets up the network interfaces inside containers and resolves pending `attach` calls. Only one reconciliation round
 * can use this class at a time.
 */
export class TaskAttacher {
  readonly #deps: TaskAttacherDeps;
  readonly #tasks: TaskTable;
  readonly #namespaces: Namespaces;
  readonly #onFailure: AttachFailureHandlers;
  /** Plans whose routes have been added to their container. `false` means that this failed. */
  readonly #routed = new WeakMap<ContainerPlan, boolean>();
  readonly #subnetCounts = new WeakMap<Network, number>();

  constructor(
    deps: TaskAttacherDeps,
    tasks: TaskTable,
    namespaces: Namespaces,
    ends: AttachFailureHandlers,
  ) {
    this.#deps = deps;
    this.#tasks = tasks;
    this.#namespaces = namespaces;
    this.#onFailure = ends;
  }

  /**
   * Creates the links of new tasks, recreates links that have disappeared, and adds routes to running containers whose
   * networks have grown. `existing` lists the host's namespaces during a full check of the kernel state.
   */
  async attachPending(
    settings: HostSettings,
    existing: ReadonlySet<string> | undefined,
  ): Promise<void> {
    const { kernel, hostNamespace } = this.#deps;
    const verifying = existing !== undefined;
    let namespaces = existing;
    const todo: PlannedTask[] = [];
    const unrouted: PlannedTask[] = [];
    for (const entry of this.#tasks.all()) {
      if (verifying && this.#hasLostNamespace(entry, existing)) continue;
      const plan = await this.#planOf(entry, settings, verifying);
      if (plan === undefined) continue;
      const whole = plan.interfaces.every((link) => this.#namespaces.peerLink(link) !== undefined);
      if (!whole && entry.state !== 'attaching') {
        namespaces ??= new Set(await kernel.namespaces());
        if (this.#hasLostNamespace(entry, namespaces)) continue;
      }
      const routed = this.#routed.get(plan);
      if (entry.state === 'attaching' || !whole) todo.push({ entry, plan });
      else if (routed === undefined || (!routed && verifying)) unrouted.push({ entry, plan });
    }
    if (unrouted.length > 0) await this.#routeAddedSubnets(unrouted);
    if (todo.length === 0) return;
    await this.#removeFormerLinks(todo);
    await kernel.createNamespaces(
      todo.flatMap(({ plan }) => (plan.isGuest ? [] : [plan.namespace])),
    );
    const problems = await kernel.configureContainers(
      todo.map(({ plan }) => ({
        namespace: plan.namespace,
        lines: containerCommands(plan, hostNamespace),
      })),
    );
    const direct: string[] = [];
    for (const [index, { entry, plan }] of todo.entries()) {
      const problem = problems[index];
      if (problem !== undefined) {
        await this.#attachFailed(entry, plan, problem);
        continue;
      }
      if (entry.state === 'broken') {
        entry.state = 'attached';
        entry.broken = Promise.withResolvers();
      }
      this.#routed.set(plan, true);
      this.#namespaces.recordLinks(plan);
      for (const { peer, peerNamespace } of plan.interfaces) {
        if (peerNamespace === undefined) direct.push(peer);
      }
    }
    if (direct.length > 0) await kernel.tune(undefined, direct);
  }

  /** A detached task's links are only set down. They keep their names until the kernel has destroyed its old namespace. */
  async #removeFormerLinks(tasks: readonly PlannedTask[]): Promise<void> {
    const links = tasks
      .filter(({ entry }) => entry.state === 'attaching' && entry.task.wasAttached)
      .flatMap(({ plan }) => plan.interfaces)
      .filter((link) => this.#namespaces.peerLink(link) === undefined);
    await finishAll(
      Array.from(
        Map.groupBy(links, (link) => link.peerNamespace),
        ([namespace, own]) =>
          this.#deps.kernel.removeLinks(
            namespace,
            own.map(({ peer }) => peer),
          ),
      ),
    );
  }

  /** Resolves the `attach` calls of tasks that are now attached, and rejects those of tasks that keep failing. */
  resolveWaiters(good: boolean, fault: string): void {
    for (const entry of this.#tasks.all()) {
      const { plan } = entry;
      if (plan === undefined || entry.waiters.size === 0) continue;
      const up = plan.interfaces.every((link) => this.#namespaces.peerLink(link)?.up === true);
      // Also require the host's namespace to be set up. Without its rules, the task has no DNS, egress or published
      // ports.
      if (entry.state === 'attaching' && up && this.#namespaces.hostState !== undefined) {
        entry.state = 'attached';
      }
      if (entry.state === 'attached' && entry.networking !== undefined) {
        for (const waiter of entry.waiters) waiter.resolve(entry.networking);
        entry.waiters.clear();
      } else if (!good) {
        this.#failOnce(entry, `failed to update overlay networks: ${fault}`);
      }
    }
  }

  /**
   * Returns a task's planned interfaces. Returns undefined if its networks are not set up yet or if this reconciliation
   * round should skip the task.
   */
  async #planOf(
    entry: Entry,
    settings: HostSettings,
    verifying: boolean,
  ): Promise<ContainerPlan | undefined> {
    const known = entry.task.attachments.every(({ networkId }) =>
      this.#namespaces.network(networkId),
    );
    if (!known || (entry.state === 'broken' && !verifying)) return undefined;
    const { plan } = entry;
    if (plan !== undefined && entry.state !== 'attaching' && !this.#lacksSubnets(plan)) return plan;
    try {
      await this.#tasks.plan(entry, {
        slices: this.#namespaces.slices(),
        mtu: settings.mtu,
        host: this.#namespaces.hostState,
        boundPorts: () => this.#namespaces.boundPorts(),
      });
      return entry.plan;
    } catch (error) {
      this.#reject(entry, error);
      return undefined;
    }
  }

  /**
   * Marks an attached task as broken if its namespace is gone, because a running container cannot move to a new one. A
   * task that waits in `attach` has no process yet, and gets a new namespace.
   */
  #hasLostNamespace(entry: Entry, namespaces: ReadonlySet<string>): boolean {
    const { taskId, guest } = entry.task;
    const isTask = guest === undefined && taskId !== PROXY_TASK_ID;
    if (!isTask || entry.state === 'attaching' || namespaces.has(taskNamespace(taskId)))
      return false;
    if (entry.waiters.size > 0) entry.state = 'attaching';
    else markBroken(entry, 'its network namespace was removed');
    return entry.state === 'broken';
  }

  /** Reports whether one of a task's networks has grown since the task was planned. */
  #lacksSubnets({ interfaces }: ContainerPlan): boolean {
    return interfaces.some(({ networkId, subnets }) => {
      const network = this.#namespaces.network(networkId);
      // A passive ingress interface has no subnets.
      if (network === undefined || subnets.length === 0) return false;
      const count = this.#subnetCounts.get(network) ?? subnetsOf(network).length;
      this.#subnetCounts.set(network, count);
      return count > subnets.length;
    });
  }

  /**
   * Adds routes to running containers. This includes adopted containers, because a network can grow while shoald is
   * stopped. After a failure, the container keeps its attachment, and the next periodic check tries again.
   */
  async #routeAddedSubnets(tasks: readonly PlannedTask[]): Promise<void> {
    const scripts = tasks
      .map(({ entry, plan }) => ({
        entry,
        plan,
        namespace: plan.namespace,
        lines: addedSubnetCommands(plan),
      }))
      .filter(({ lines }) => lines.length > 0);
    const problems =
      scripts.length === 0 ? [] : await this.#deps.kernel.configureContainers(scripts);
    for (const { plan } of tasks) this.#routed.set(plan, true);
    for (const [index, { entry, plan }] of scripts.entries()) {
      const problem = problems[index];
      if (problem === undefined) continue;
      this.#routed.set(plan, false);
      this.#deps.log.warn('failed to add the new subnet of a network to a container, will retry', {
        task: entry.task.taskId,
        problem,
      });
    }
  }

  async #attachFailed(entry: Entry, plan: ContainerPlan, problem: string): Promise<void> {
    const { kernel, log } = this.#deps;
    log.warn('failed to attach a container to its networks', { task: entry.task.taskId, problem });
    if (entry.state !== 'attaching') {
      markBroken(entry, problem);
      return;
    }
    // Remove the task's namespace before the retry, because an earlier attempt may have left partial state or a stale
    // file under /run/netns.
    if (!plan.isGuest) await kernel.removeNamespaces([plan.namespace]);
    this.#failOnce(entry, problem);
  }

  #failOnce(entry: Entry, problem: string): void {
    entry.failures += 1;
    this.#onFailure.retry();
    if (entry.failures < ATTACH_ROUNDS) return;
    const { taskId } = entry.task;
    this.#reject(
      entry,
      new ShoalError('unavailable', `cannot set up networking for task ${taskId}: ${problem}`),
    );
  }

  /** Handles a task that cannot be attached. A new task is removed completely. A running task is marked as broken. */
  #reject(entry: Entry, error: unknown): void {
    const { taskId } = entry.task;
    if (entry.state === 'attaching') {
      this.#tasks.delete(taskId);
      this.#onFailure.abandon(entry);
    } else {
      markBroken(entry, messageOf(error));
      this.#deps.log.warn('failed to restore the network attachments of a task', {
        task: taskId,
        error: messageOf(error),
      });
    }
    rejectAll(entry, error);
  }
}
