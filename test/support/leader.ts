// Runs a leader's control loops on the in-memory store, with a fake host for each node. Tests advance the clock
// manually and watch services converge.

import type { LeaderDeps } from '../../manager/model/loop/loop.ts';
import { replacesTasks } from '../../manager/model/services/spec-change.ts';
import { runAllocator } from '../../manager/scheduling/allocator/runner.ts';
import { runCron } from '../../manager/scheduling/orchestrator/cron-runner.ts';
import { runOrchestrator } from '../../manager/scheduling/orchestrator/runner.ts';
import { Account } from '../../manager/scheduling/scheduler/account.ts';
import { runScheduler } from '../../manager/scheduling/scheduler/runner.ts';
import { createAction, taskStatusAction, updateAction } from '../../manager/store/tables.ts';
import type { Writer } from '../../manager/store/types.ts';
import { ShoalError } from '../../shared/errors.ts';
import {
  type NextImageResult,
  type Node,
  NodeState,
  type Service,
  type ServiceSpec,
  type Task,
  TaskState,
} from '../../shared/gen/shoal/v1/objects.ts';
import type { StoreAction } from '../../shared/gen/shoal/v1/store.ts';
import { type Log, type LogFields, silentLog } from '../../shared/log.ts';
import { routesOfTask } from '../../shared/model/http/service-routes.ts';
import { isJob } from '../../shared/model/jobs/jobs.ts';
import { isUnresponsive } from '../../shared/model/service/readiness.ts';
import { isTerminal, isWanted } from '../../shared/model/service/task-state.ts';
import type { Random } from '../../shared/random.ts';
import { FEATURES } from '../../shared/version-gates/table.ts';
import { settle } from './manual-clock.ts';
import { clusterFixture, networkFixture, nodeFixture } from './objects.ts';
import { type StoreFixture, storeFixture } from './store.ts';

/** How a task behaves on its host. Durations are in milliseconds of the test clock. */
export type Behaviour = Readonly<{
  startMs: number;
  stopMs: number;
  /**
   * Time from running until ready. If `silentMs` is set, the task becomes ready after that time although it listens on
   * no port.
   */
  readyMs: number;
  silentMs: number;
  /** Time from running until the task listens on its routes' ports. It can be ready before that. */
  listensMs: number;
  /** The error that the task reports until it listens, as after the agent's wait for the port. */
  portError: string;
  /** The TCP ports that the task reports once it is ready. Without them, its host behaves like one of version 0.6.0. */
  ports: readonly number[];
  /** Time from running until the first response of a task with `ports`. It can be ready before that. */
  respondsMs: number;
  /** The download of the image of the task's successor. It fails if `err` is not empty. */
  nextImage: Readonly<{ afterMs: number; err: string }>;
  /** Ends the task in `state` after it has run for `afterMs`. With 0, it ends before it runs. */
  end?: Readonly<{ state: TaskState; afterMs: number }> | undefined;
}>;

export type SimulatedClusterOptions = Readonly<{
  nodes?: number;
  seed?: number;
  behaviour?: (task: Task) => Partial<Behaviour>;
  /** Prefix length of the default subnets. */
  subnetSize?: number;
  /** Number of changes that the store retains for watchers. */
  historyChanges?: number;
  /** Random source that makes some of the leader's writes fail. Without it, writes never fail. */
  faults?: Random;
  /** Replaces the orchestrator, for example with one that has a planted bug. */
  orchestrator?: typeof runOrchestrator;
  /** An additional loop that each leader runs. */
  loop?: (deps: LeaderDeps & { account: Account }, signal: AbortSignal) => Promise<unknown>;
}>;

const STEP_MS = 10;

export class SimulatedCluster {
  readonly fixture: StoreFixture;
  readonly nodes: Node[];
  /** Called after each clock step, so that tests can check invariants. */
  onStep: () => void = () => undefined;
  behaviour: (task: Task) => Partial<Behaviour>;
  readonly log: Log;
  readonly #errors: string[] = [];
  readonly #faulty: FaultyWriter | undefined;
  readonly #loop: SimulatedClusterOptions['loop'];
  readonly #orchestrator: typeof runOrchestrator;
  #leader: { stop: AbortController; ended: Promise<unknown> } | undefined;
  /** Time at which each pending task transition is due. */
  readonly #dueMs = new Map<string, number>();
  readonly #silent = new Set<string>();

  private constructor(fixture: StoreFixture, nodes: Node[], options: SimulatedClusterOptions) {
    this.fixture = fixture;
    this.nodes = nodes;
    this.behaviour = options.behaviour ?? (() => ({}));
    this.#loop = options.loop;
    this.#orchestrator = options.orchestrator ?? runOrchestrator;
    this.#faulty = options.faults && new FaultyWriter(fixture.checkedWriter, options.faults);
    const error = (message: string, fields?: LogFields) => {
      this.#errors.push(`${message} ${JSON.stringify(fields)}`);
    };
    const log: Log = { ...silentLog, error, with: () => log };
    this.log = log;
    fixture.store.onCommit(({ changes }) => {
      for (const { table, action, object } of changes) {
        if (action !== 'remove') continue;
        if (table === 'node') this.#silent.delete(object.id);
        if (table !== 'task') continue;
        for (const key of this.#dueMs.keys()) {
          if (key.startsWith(`${object.id}/`)) this.#dueMs.delete(key);
        }
      }
    });
  }

  /** Starts a cluster with an ingress network and a leader. */
  static async start(options: SimulatedClusterOptions = {}): Promise<SimulatedCluster> {
    const nodes = Array.from({ length: options.nodes ?? 3 }, (_, i) => {
      const node = nodeFixture({ id: `node${String(i).padStart(21, '0')}` });
      const description = node.description && { ...node.description, features: [...FEATURES] };
      return { ...node, description };
    });
    const ingress = networkFixture({ spec: { name: 'ingress', driver: 'overlay', ingress: true } });
    const fixture = await storeFixture(
      {
        cluster: [clusterFixture({ subnetSize: options.subnetSize ?? 24 })],
        node: nodes,
        network: [ingress],
      },
      {
        seed: options.seed ?? 1,
        ...(options.historyChanges && { historyChanges: options.historyChanges }),
      },
    );
    const cluster = new SimulatedCluster(fixture, nodes, options);
    cluster.lead();
    await settle();
    return cluster;
  }

  get nowMs(): number {
    return this.fixture.clock.now();
  }

  /** Starts the control loops on the existing store, as a new leader does. */
  lead(): void {
    const { store, clock, random } = this.fixture;
    const writer = this.#faulty ?? this.fixture.checkedWriter;
    const deps = { store, writer, clock, random, log: this.log, account: new Account() };
    const stop = new AbortController();
    const ended = Promise.all([
      runAllocator(deps, stop.signal),
      this.#orchestrator(deps, stop.signal),
      runCron(deps, stop.signal),
      runScheduler(deps, stop.signal),
      this.#loop?.(deps, stop.signal),
    ]);
    this.#leader = { stop, ended };
  }

  /** Stops the control loops. Throws if any of them logged an error. */
  async stopLeading(): Promise<void> {
    this.#leader?.stop.abort(new Error('no longer the leader'));
    await this.#leader?.ended;
    this.#leader = undefined;
    if (this.#errors.length > 0) throw new Error(this.#errors.join('\n'));
  }

  // ---- Operator actions ----

  async create(service: Service): Promise<string> {
    await this.fixture.writer.write([createAction('service', { ...service, specVersion: 1 })]);
    return service.id;
  }

  /** Updates a service in the same way as the control API. */
  async update(id: string, change: (spec: ServiceSpec) => ServiceSpec): Promise<void> {
    await settle();
    const service = this.service(id);
    const before = service.spec as ServiceSpec;
    const spec = change(before);
    const job = isJob(spec);
    const replaces = job || replacesTasks(before, spec);
    await this.fixture.writer.write([
      updateAction('service', {
        ...service,
        spec,
        previousSpec: before,
        specVersion: replaces ? service.specVersion + 1 : service.specVersion,
        updateStatus:
          replaces && !job
            ? {
                state: 'updating',
                startedAtMs: this.nowMs,
                completedAtMs: 0,
                message: 'update in progress',
              }
            : undefined,
      }),
    ]);
  }

  async changeNode(id: string, change: (node: Node) => Node): Promise<void> {
    const node = this.fixture.store.get('node', id) as Node;
    await this.fixture.writer.write([updateAction('node', change(node))]);
  }

  /** Stops a host from reporting and marks its node as down. `up` reverses both. */
  async down(id: string): Promise<void> {
    this.#silent.add(id);
    await this.changeNode(id, (node) => withState(node, NodeState.DOWN));
  }

  async up(id: string): Promise<void> {
    this.#silent.delete(id);
    await this.changeNode(id, (node) => withState(node, NodeState.READY));
  }

  /** Stops or resumes the reports of a host without changing its node. */
  silence(id: string, isSilent: boolean): void {
    if (isSilent) this.#silent.add(id);
    else this.#silent.delete(id);
  }

  // ---- Queries ----

  service(id: string): Service {
    return this.fixture.store.get('service', id) as Service;
  }

  tasks(serviceId: string): Task[] {
    const tasks = [...this.fixture.store.tasksOfService(serviceId)];
    return tasks.sort((a, b) => a.slot - b.slot || (a.meta?.version ?? 0) - (b.meta?.version ?? 0));
  }

  /** Returns the tasks that are observed as running on a host that is up. */
  running(serviceId: string): Task[] {
    return this.tasks(serviceId).filter(
      (task) => task.status?.state === TaskState.RUNNING && !this.#silent.has(task.nodeId),
    );
  }

  /** Returns the running tasks that the managers have not asked to stop. */
  serving(serviceId: string): Task[] {
    return this.running(serviceId).filter((task) => isWanted(task.desiredState));
  }

  // ---- Time ----

  async run(durationMs: number): Promise<void> {
    const endMs = this.nowMs + durationMs;
    await this.#step(0);
    while (this.nowMs < endMs) await this.#step(Math.min(STEP_MS, endMs - this.nowMs));
  }

  /** Advances time until the condition holds. Throws after `limitMs`. */
  async until(holds: () => boolean, limitMs = 60_000): Promise<void> {
    const endMs = this.nowMs + limitMs;
    await this.#step(0);
    while (!holds()) {
      if (this.nowMs >= endMs) throw new Error(`not reached within ${limitMs} ms`);
      await this.#step(STEP_MS);
    }
  }

  async #step(durationMs: number): Promise<void> {
    await this.fixture.clock.advance(durationMs);
    await this.#hosts();
    await settle();
    this.onStep();
  }

  /** Advances every task by one state and reports its new status. */
  async #hosts(): Promise<void> {
    const reports = [];
    for (const task of this.fixture.store.all('task')) {
      if (task.nodeId === '' || this.#silent.has(task.nodeId)) continue;
      const state = this.#next(task);
      const status = task.status;
      if (status === undefined) continue;
      if (state === undefined) {
        const nextImage = this.#download(task);
        if (nextImage)
          reports.push(taskStatusAction(task.id, { ...status, atMs: this.nowMs, nextImage }));
        continue;
      }
      const {
        readyMs = 0,
        silentMs,
        listensMs,
        portError,
        ports,
        respondsMs,
      } = this.behaviour(task);
      const isUp = state === TaskState.RUNNING;
      const healthy = isUp && this.#after(`${task.id}/ready`, silentMs ?? readyMs);
      const report = { ...status, atMs: this.nowMs, state, healthy };
      if (isUp && listensMs !== undefined) {
        const routed = routesOfTask(task).map(({ port }) => port);
        const listens = this.#after(`${task.id}/listen`, listensMs);
        report.closedPorts = listens ? undefined : { ports: routed, listensElsewhere: false };
        if (portError !== undefined) report.err = listens ? '' : portError;
      }
      if (isUp && ports !== undefined) {
        const unresponsive =
          respondsMs === undefined
            ? !healthy && task.predecessor !== undefined
            : !this.#after(`${task.id}/respond`, respondsMs);
        report.listeners = { ports: healthy ? [...ports] : [], unresponsive };
      }
      const silent = healthy && silentMs !== undefined;
      reports.push(taskStatusAction(task.id, silent ? { ...report, silent } : report));
    }
    if (reports.length > 0) await this.fixture.writer.write(reports);
  }

  /** Returns the result of a download that has just ended. */
  #download(task: Task): NextImageResult | undefined {
    const requestedAtMs = task.nextImage?.requestedAtMs;
    if (requestedAtMs === undefined || requestedAtMs === task.status?.nextImage?.requestedAtMs)
      return undefined;
    const { afterMs = 0, err = '' } = this.behaviour(task).nextImage ?? {};
    const hasEnded = this.#after(`${task.id}/download/${requestedAtMs}`, afterMs);
    return hasEnded ? { requestedAtMs, err } : undefined;
  }

  #next(task: Task): TaskState | undefined {
    const state = task.status?.state ?? TaskState.NEW;
    if (state < TaskState.ASSIGNED || isTerminal(state)) return undefined;
    const { startMs = 50, stopMs = 50, end } = this.behaviour(task);
    if (!isWanted(task.desiredState)) {
      if (state < TaskState.STARTING) return TaskState.SHUTDOWN;
      return this.#after(`${task.id}/stop`, stopMs) ? TaskState.SHUTDOWN : undefined;
    }
    if (state === TaskState.RUNNING) {
      if (end !== undefined && this.#after(`${task.id}/end`, end.afterMs)) return end.state;
      if (task.status?.closedPorts && this.#after(`${task.id}/listen`, 0)) return state;
      if (isUnresponsive(task) && task.status?.healthy && this.#after(`${task.id}/respond`, 0))
        return state;
      return !task.status?.healthy && this.#after(`${task.id}/ready`, 0) ? state : undefined;
    }
    if (!this.#after(`${task.id}/start`, startMs)) return undefined;
    if (state < TaskState.READY) {
      return end?.afterMs === 0 ? end.state : TaskState.READY;
    }
    return task.desiredState === TaskState.RUNNING ? TaskState.RUNNING : undefined;
  }

  #after(key: string, delayMs: number): boolean {
    const nowMs = this.fixture.clock.monotonicMs();
    const dueMs = this.#dueMs.get(key) ?? nowMs + delayMs;
    this.#dueMs.set(key, dueMs);
    return nowMs >= dueMs;
  }
}

function withState(node: Node, state: NodeState): Node {
  return { ...node, status: { message: '', address: '', ...node.status, state } };
}

/**
 * Fails one write in four. A failed write is either not applied, applied with its response lost, or applied late. A
 * late write is applied before any later write, because a Raft log preserves the order of proposals.
 */
class FaultyWriter implements Writer {
  readonly #writer: Writer;
  readonly #random: Random;
  #late: Promise<unknown> = Promise.resolve();
  #held: (() => void) | undefined;

  constructor(writer: Writer, random: Random) {
    this.#writer = writer;
    this.#random = random;
  }

  async write(actions: readonly StoreAction[], signal?: AbortSignal): Promise<number> {
    this.#held?.();
    this.#held = undefined;
    await this.#late;
    const chance = this.#random.next();
    if (chance < 0.1) throw new ShoalError('unavailable', 'no quorum for a moment');
    if (chance < 0.17) {
      await this.#writer.write(actions, signal);
      throw new ShoalError('unknown-outcome', 'the answer was lost');
    }
    if (chance < 0.25) {
      const released = new Promise<void>((resolve) => {
        this.#held = resolve;
      });
      // The late write may be rejected, which the caller never learns either.
      const ignore = () => undefined;
      this.#late = released.then(() => this.#writer.write(actions)).then(ignore, ignore);
      throw new ShoalError('unknown-outcome', 'the answer is late');
    }
    return this.#writer.write(actions, signal);
  }
}
