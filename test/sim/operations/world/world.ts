import { migrationEntry } from '../../../../manager/store/migration.ts';
import { Store } from '../../../../manager/store/store.ts';
import { createAction } from '../../../../manager/store/tables.ts';
import { ShoalError } from '../../../../shared/errors.ts';
import {
  Network,
  Node,
  NodeAvailability,
  NodeImages,
  NodeRole,
  NodeSpec,
  NodeState,
  type Task,
  TaskState,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import { LivenessDigest, type NodeSession } from '../../../../shared/gen/shoal/v1/peer.ts';
import { type StoreAction, StoreTransaction } from '../../../../shared/gen/shoal/v1/store.ts';
import { type Log, silentLog } from '../../../../shared/log.ts';
import { CURRENT_FORMAT } from '../../../../shared/migrations/format.ts';
import type { ManagerStart } from '../../../../shared/process/manager-start.ts';
import { clusterFixture } from '../../../support/objects.ts';
import { partialFake } from '../../../support/partial-fake.ts';
import { SeededRandom } from '../../random.ts';
import * as production from '../code.ts';
import { Backups } from './backups.ts';
import { contentsOf } from './contents.ts';
import type {
  Behavior,
  Code,
  Environment,
  Leader,
  Machine,
  Observer,
  Write,
  WriteFault,
} from './environment.ts';
import { Host } from './host.ts';
import { Journal } from './journal.ts';
import { startLeader } from './leader.ts';
import { Ledger } from './ledger.ts';
import { Lineage } from './lineage.ts';
import { Outside } from './outside.ts';
import { Provider } from './provider.ts';
import { Term } from './raft.ts';
import { ReplicatedCopies } from './replicated.ts';
import { Storage } from './storage.ts';
import { Timeline } from './timeline.ts';
import { Usage } from './usage.ts';
import { Zone } from './zone.ts';

export type WorldOptions = Readonly<{
  seed?: number;
  /** With 0, the cluster gets a manager that runs no tasks, and its host comes last. */
  managers: number;
  workers: number;
  code?: Code | undefined;
  /** The maximum latency of a commit and of a message. */
  latencyMs?: number;
  heartbeatMs?: number;
  taskHistoryLimit?: number;
  /** With this, the store keeps the format of the previous release until `migrate` is called. */
  isUpgrading?: boolean;
  /** With this, every host reports its storage within a heartbeat. */
  reportsStorage?: boolean;
}>;

/** A violated rule ends a wait, so that the journal ends with its cause. */
export class Violation extends Error {}

const ELECTION_MS = 800;
const CHECK_MS = 100;

/** One cluster with the real store, control API and leader loops. Raft, hosts and external systems are models. */
export class World implements Environment {
  readonly code: Code;
  readonly clock = new Timeline();
  readonly random: SeededRandom;
  readonly journal = new Journal(this.clock);
  readonly ledger: Ledger = new Ledger(this);
  readonly lineage = new Lineage();
  readonly storage: Storage = new Storage(this);
  readonly backups: Backups = new Backups(this);
  readonly provider: Provider = new Provider(this);
  readonly outside: Outside = new Outside(this);
  readonly usage: Usage = new Usage(this);
  readonly zone: Zone = new Zone(this);
  readonly replicated: ReplicatedCopies = new ReplicatedCopies(this);
  readonly heartbeatMs: number;
  /** All hosts that have ever existed. Their names are `n0`, `n1` and so on. */
  readonly hosts: Host[] = [];
  readonly observers: Observer[] = [];
  readonly violations: string[] = [];
  /** The audit entries, as `USER ACTION NAME`. */
  readonly audited: string[] = [];
  readonly firstPasses: Readonly<{ volume: string; users: readonly string[] }>[] = [];
  /** Production code logs errors only for its own bugs. */
  readonly log: Log = {
    ...silentLog,
    error: (text, fields) => this.fail('no errors', `${text} ${JSON.stringify(fields)}`),
    with: () => this.log,
  };
  /** Number of successful releases that a history must keep. A test that prunes a history lowers it. */
  rollbackTargets = 10;
  store = new Store();
  managers: Host[] = [];
  term: Term | undefined;
  leader: Leader | undefined;
  /** While set, calls and commits are sometimes slow or fail. */
  hasFaults = false;
  contentsOf = contentsOf;
  firstPassMs = 600;
  behaviorOf: (task: Task) => Behavior = behaviorByImage;
  faultOf: (write: Write) => WriteFault | undefined = () => undefined;
  /** Lets a script delay a commit, and with it all later ones. */
  latencyOf: (write: Write) => number | undefined = () => undefined;
  /** Called before and after each call of the copier. */
  reached: (point: string) => void = () => undefined;
  /** Lets a run choose when the first pass of a move begins. */
  holdFirstPass: () => Promise<void> | undefined = () => undefined;
  readonly #latencyMs: number;
  readonly #reportsStorage: boolean;
  /** The descriptions that the present leader has received. */
  readonly #described = new Map<Host, unknown>();
  #applying: Write | undefined;
  #terms = 0;
  #isElecting = false;

  private constructor({
    seed = 1,
    code = production,
    latencyMs = 10,
    heartbeatMs = 1_000,
    reportsStorage = false,
  }: WorldOptions) {
    this.heartbeatMs = heartbeatMs;
    this.code = code;
    this.random = new SeededRandom(seed);
    this.#latencyMs = latencyMs;
    this.#reportsStorage = reportsStorage;
  }

  /** Returns a cluster that has a leader, and whose nodes are ready.  */
  static async start(options: WorldOptions): Promise<World> {
    const world = new World(options);
    const { managers, workers, taskHistoryLimit = 5 } = options;
    const { heartbeatMs } = world;
    const spec = {
      name: 'default',
      taskHistoryLimit,
      nodeCertExpiryNs: 3600e9,
      dispatcherHeartbeatNs: heartbeatMs * 1e6,
    };
    const ingress = { id: 'ingress', spec: { name: 'ingress', driver: 'overlay', ingress: true } };
    if (options.isUpgrading) world.store.restore(0, new Store({ migrations: [] }).snapshot());
    world.#observeStore();
    world.commit('bootstrap', [
      createAction('cluster', clusterFixture({ id: 'c'.repeat(25), spec })),
      createAction('network', Network.fromPartial(ingress)),
    ]);
    for (let i = 0; i < managers + workers; i++) world.addHost(undefined, i < managers);
    if (managers === 0) {
      const spec = NodeSpec.fromPartial({
        role: NodeRole.MANAGER,
        availability: NodeAvailability.DRAIN,
      });
      world.addHost((node) => [createAction('node', { ...node, spec })], true);
    }
    world.#beat(heartbeatMs);
    await world.run(ELECTION_MS + CHECK_MS + 4 * world.#latencyMs);
    for (const host of world.hosts) host.changedAtMs = Number.NEGATIVE_INFINITY;
    return world;
  }

  get nowMs(): number {
    return this.clock.monotonicMs();
  }

  /** The hosts whose node is in the store. */
  get members(): Host[] {
    return this.hosts.filter(({ id }) => this.store.get('node', id) !== undefined);
  }

  host(id: string): Host {
    const host = this.hosts[Number(id.slice(1))];
    if (host?.id !== id) throw new Error(`there is no host "${id}"`);
    return host;
  }

  /** Returns a host for a call of the leader. Throws if it does not respond. */
  reach(id: string): Host {
    const host = this.host(id);
    if (!host.isConnected) throw new Error(`${id} does not respond`);
    return host;
  }

  delayMs(): number {
    return this.random.between(1, this.#latencyMs);
  }

  fault(chance: number): boolean {
    return this.hasFaults && this.random.chance(chance);
  }

  /** Records a violation. It does not throw, because production code would catch the error. */
  fail(rule: string, detail: string): void {
    this.violations.push(`${rule}: ${detail}`);
    this.journal.note('VIOLATION', `${rule}: ${detail}`);
  }

  /** Records a violation if a background promise rejects. */
  watch(work: Promise<unknown>): void {
    work.catch((error: Error) => this.fail('no errors', error.stack ?? error.message));
  }

  async run(durationMs: number): Promise<void> {
    await this.#run(durationMs, () => false);
  }

  /** Runs until `holds` returns true, and reports whether that happened in time. */
  async reaches(holds: () => boolean, limitMs: number, everyMs = CHECK_MS): Promise<boolean> {
    for (const endMs = this.nowMs + limitMs; !holds(); await this.run(everyMs))
      if (this.nowMs >= endMs) return false;
    return true;
  }

  /** Like `reaches`, but a timeout is a violation. */
  async until(what: string, holds: () => boolean, limitMs = 300_000, everyMs = CHECK_MS) {
    if (await this.reaches(holds, limitMs, everyMs)) return;
    this.fail('progress', `timed out waiting for ${what}`);
    this.#throwViolation();
  }

  /** Runs until a request has ended, and returns its result. */
  async finish<T>(request: Promise<T>): Promise<T> {
    let hasEnded = false;
    const end = () => {
      hasEnded = true;
    };
    request.then(end, end);
    if (await this.#run(60_000, () => hasEnded)) return request;
    throw new Error('the request does not end');
  }

  /** Returns the leader for a request. Throws like the API of a cluster that has none. */
  requireLeader(): Leader {
    if (this.leader === undefined) throw new ShoalError('unavailable', 'the cluster has no leader');
    return this.leader;
  }

  /** Cuts a host's link, and waits until its node is marked as down. */
  async cutOff(id: string): Promise<void> {
    this.host(id).partition();
    await this.until(
      `${id} to be down`,
      () => this.store.get('node', id)?.status?.state === NodeState.DOWN,
    );
  }

  /** Stops a host's daemon in good order. Its node is then down although its last heartbeat is recent. */
  depart(host: Host): void {
    host.hasFailed = true;
    if (this.#reportsStorage) {
      host.reportStorage();
      this.sendDigest();
    }
    host.stopDaemon();
    const managerId = this.term?.leader.id ?? '';
    this.leader?.liveness.report(LivenessDigest.fromPartial({ managerId, departed: [host.id] }));
    this.sendDigest();
  }

  /** Deletes a volume or the source of a bind on all hosts. */
  removeSource(source: string): void {
    for (const { disk } of this.hosts) {
      if (source.startsWith('/')) disk.missingPaths.add(source);
      else disk.volumes.delete(source);
    }
  }

  changeLeader(): void {
    if (this.term === undefined) return;
    this.journal.note('raft', `${this.term.leader.id} no longer leads`);
    const { term } = this;
    this.term = undefined;
    this.leader = undefined;
    this.watch(term.close());
    this.#elect();
  }

  /** Adds a host and its node. `actionsOf` replaces the default transaction. */
  addHost(actionsOf = (node: Node) => [createAction('node', node)], isManager = false): Host {
    const id = `n${this.hosts.length}`;
    const host = this.#newHost(isManager ? id : '');
    const role = isManager ? NodeRole.MANAGER : NodeRole.WORKER;
    const managerStatus = isManager ? { raftId: id } : undefined;
    const node = { id, spec: { role }, certificateRole: role, status: {}, managerStatus };
    this.commit('join', actionsOf(Node.fromPartial(node)));
    return host;
  }

  /** Destroys all hosts, and starts a recovery from the newest backup on a new manager. */
  restore(backup: NonNullable<ReturnType<Backups['newestState']>>, nodes: number): void {
    const { clock, random } = this;
    const store = new Store();
    const nodeId = `n${this.hosts.length}`;
    const start = partialFake<ManagerStart>({
      nodeId,
      advertiseAddress: '',
      raftAdvertiseAddress: '',
    });
    const recovery = { backup: backup.name, untilMs: 0, nodes };
    const restore = { ...backup, hostname: nodeId, recovery };
    const started = this.code.restoreCluster({ store, clock, random }, start, restore);
    this.store = store;
    this.managers = [];
    this.ledger.acknowledged.clear();
    for (const observer of this.observers) observer.restored?.();
    this.#observeStore();
    this.#newHost(started.kind === 'bootstrap' ? started.member.raftId : '');
    this.provider.restored();
  }

  /** Applies a transaction at once. Models and tests use it for writes that are not under test. */
  commit(author: string, actions: readonly StoreAction[]): void {
    const data = StoreTransaction.encode({ id: '', atMs: this.clock.now(), actions: [...actions] });
    this.apply(data.finish(), { author, actions });
  }

  migrate(): void {
    this.apply(migrationEntry(CURRENT_FORMAT), { author: 'migration', actions: [] });
  }

  apply(data: Uint8Array, write: Write): number {
    this.#applying = write;
    this.store.apply(this.store.index + 1, data);
    return this.store.index;
  }

  connectionChanged(host: Machine): void {
    this.journal.note(host.id, host.isConnected ? 'connects' : 'disconnects');
    if (host.raftId === '') return;
    if (this.term?.leader.isVoting === false || !this.#hasQuorum) this.changeLeader();
    this.term?.membersChanged();
    this.#elect();
  }

  /** Reports the connected agents to the leader, as the managers' dispatchers do. */
  sendDigest(): void {
    const { leader, term, store } = this;
    if (leader === undefined || term === undefined) return;
    const sessions: NodeSession[] = [];
    for (const host of this.hosts) {
      if (!host.isConnected || store.get('node', host.id) === undefined) continue;
      for (const observer of this.observers) observer.heard?.(host);
      const description =
        this.#described.get(host) === host.description ? undefined : host.description;
      this.#described.set(host, host.description);
      const session = { address: '10.0.0.1', silentMs: 0, vouched: false };
      sessions.push({ ...session, nodeId: host.id, description, appliedRevision: store.index });
    }
    for (const { id, isConnected } of this.managers) {
      const digest = LivenessDigest.fromPartial({ managerId: id });
      if (isConnected)
        leader.liveness.report(id === term.leader.id ? { ...digest, sessions } : digest);
    }
  }

  get #hasQuorum(): boolean {
    return this.managers.filter(({ isVoting }) => isVoting).length > this.managers.length / 2;
  }

  async #run(durationMs: number, isDone: () => boolean): Promise<boolean> {
    const { violations } = this;
    const result = await this.clock.run(durationMs, () => violations.length > 0 || isDone());
    this.#throwViolation();
    return result;
  }

  #throwViolation(): void {
    if (this.violations.length > 0) throw new Violation(this.violations.join('; '));
  }

  #newHost(raftId: string): Host {
    const host = new Host(this, `n${this.hosts.length}`, raftId);
    if (this.#reportsStorage) {
      host.reportsContents = true;
      host.disk.checksWrites = true;
      // The simulated hosts need no registry.
      const images = NodeImages.fromPartial({ stored: ['web:1', 'db:1', 'job:1'] });
      host.description = { ...host.description, images };
    }
    this.hosts.push(host);
    if (host.isManager) this.managers.push(host);
    this.watch(host.startDaemon());
    return host;
  }

  #elect(): void {
    if (this.term !== undefined || this.#isElecting) return;
    this.#isElecting = true;
    this.clock.after(ELECTION_MS, () => {
      this.#isElecting = false;
      if (!this.#hasQuorum) return;
      const host = this.random.pick(this.managers.filter(({ isVoting }) => isVoting));
      const term = new Term(this, host, ++this.#terms);
      const leader = startLeader(this, term);
      this.journal.note('raft', `${host.id} leads`);
      this.journal.count('elections');
      this.term = term;
      // The loops start asynchronously, and the leader rejects digests until then.
      this.clock.after(0, () => {
        if (this.term !== term) return;
        this.leader = leader;
        this.#described.clear();
        this.sendDigest();
        for (const one of this.hosts) one.wake();
      });
    });
  }

  #beat(periodMs: number): void {
    this.clock.after(periodMs, () => {
      this.#beat(periodMs);
      if (this.#reportsStorage) for (const host of this.hosts) host.reportStorage();
      this.sendDigest();
      if (this.leader !== undefined) {
        this.storage.replicate();
        this.replicated.advance();
      }
      this.outside.reportTraffic(this.hosts, periodMs);
      this.usage.report(this.hosts);
      for (const host of this.hosts)
        for (const task of host.tasks.running) this.ledger.write(host, task);
    });
  }

  #observeStore(): void {
    this.store.onCommit((batch) => {
      const write = this.#applying as Write;
      this.journal.note(write.author, batch.changes);
      this.journal.count(`writes of ${write.author}`);
      for (const observer of this.observers) observer.committed?.(batch, write);
      for (const { table, object, previous } of batch.changes) {
        if (table === 'node') this.host(object.id).wake();
        else if (
          table === 'claim' ||
          (table === 'task' && object.nodeId !== '' && write.author !== 'agent')
        )
          this.host(object.nodeId).wake();
        else if (
          table === 'cluster' &&
          (object.maintenance?.plan?.state !== previous?.maintenance?.plan?.state ||
            object.rootCa?.rotation?.certificatePem !== previous?.rootCa?.rotation?.certificatePem)
        )
          for (const host of this.hosts) host.wake();
      }
    });
  }
}

/** An image with `bad` in its name fails, a step or an image with `job` completes, and a database starts slowly. */
function behaviorByImage({ spec, preStart }: Task): Behavior {
  const image = spec?.container?.image ?? '';
  const failure = image.includes('bad') && { state: TaskState.FAILED, afterMs: 300 };
  const completion = (preStart || image.includes('job')) && {
    state: TaskState.COMPLETE,
    afterMs: 4_000,
  };
  const readyMs = image.startsWith('db') ? 3_000 : 500;
  return { pullMs: 400, readyMs, stopMs: 700, end: failure || completion || undefined };
}
