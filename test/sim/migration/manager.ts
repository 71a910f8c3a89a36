import type { Members } from '../../../manager/nodes/members/members.ts';
import type { StateMachine } from '../../../manager/raft/client/consensus.ts';
import type { ConsensusClient } from '../../../manager/raft/client/consensus-client.ts';
import type { NodeStart } from '../../../manager/raft/node/node-start.ts';
import { superviseLeadership } from '../../../manager/server/leader/leadership.ts';
import type { Store } from '../../../manager/store/store.ts';
import type { StoreWriter } from '../../../manager/store/writer.ts';
import { sleep } from '../../../shared/clock.ts';
import type { RaftMember } from '../../../shared/gen/shoal/v1/peer.ts';
import { StoreSnapshotChunk, StoreTransaction } from '../../../shared/gen/shoal/v1/store.ts';
import { FEATURES } from '../../../shared/version-gates/table.ts';
import { TEST_MIGRATIONS } from '../../support/test-migration.ts';
import { startRaft } from '../cluster/raft.ts';
import { Process, type World } from '../cluster/world.ts';
import { NodeDisk } from '../node-disk.ts';
import type * as production from './code.ts';
import type { Oracle } from './oracle.ts';

export type Code = typeof production;

export type ManagerDeps = Readonly<{
  world: World;
  code: Code;
  oracle: Oracle;
  managers: readonly Manager[];
  /** Called when a leader starts to write its snapshot. It proposes the migration after `delayMs`. */
  onMigrating: (delayMs: number) => void;
}>;

export type Running = Readonly<{
  process: Process;
  store: Store;
  consensus: ConsensusClient;
  writer: StoreWriter;
  members: Members;
}>;

/** A manager of the previous release or of this one, with the production store, Raft node and migration loop. */
export class Manager {
  member: RaftMember;
  /** Takes effect at the next start, so set it only while the manager is down. */
  isUpgraded = false;
  /** Whether the manager has a Raft log. */
  hasJoined = false;
  running: Running | undefined;
  /** The durable snapshot of the state before the migration. */
  kept: Readonly<{ index: number; chunks: readonly Uint8Array[] }> | undefined;
  readonly #deps: ManagerDeps;
  readonly #disk = new NodeDisk();

  constructor(member: RaftMember, deps: ManagerDeps) {
    this.member = member;
    this.#deps = deps;
  }

  get host(): string {
    return this.member.nodeId;
  }

  get features(): string[] {
    return FEATURES.filter((name) => this.isUpgraded || !name.startsWith('format-'));
  }

  start(start: NodeStart = { kind: 'restart' }): void {
    const { world, code, oracle, managers } = this.#deps;
    const process = new Process(world, this.host);
    const store = new code.Store({ migrations: this.isUpgraded ? TEST_MIGRATIONS : [] });
    const stateMachine = this.#stateMachine(store, oracle.follow(this, store));
    const compaction = {
      snapshotEveryEntries: world.random.pick([5, 20, 200]),
      trailingEntries: 2,
    };
    const disk = this.#disk;
    const consensus = startRaft({
      world,
      managers,
      process,
      disk,
      stateMachine,
      start,
      compaction,
    });
    const [random, log] = [world.random.fork(), world.logOf(this.host)];
    const writer = new code.StoreWriter({ consensus, store, clock: process, random });
    const deps = { store, writer, consensus, clock: process, random, log };
    this.hasJoined = true;
    this.running = { process, store, consensus, writer, members: new code.Members(deps) };
    if (!this.isUpgraded) return;
    const keep = (delayMs: number) => this.#keep(process, store, delayMs);
    store.beforeMigration(() => void keep(world.random.between(1, 300)));
    const migration = {
      keepSnapshot: () => {
        const delayMs = world.random.between(1, 300);
        this.#deps.onMigrating(delayMs);
        return keep(delayMs);
      },
      commit: (format: number, signal: AbortSignal) => {
        world.note(`${this.host} proposes the migration`);
        world.count('proposals');
        return writer.migrate(format, signal);
      },
    };
    const run = (signal: AbortSignal) => code.runMigration({ ...deps, migration }, signal);
    const { signal: never } = new AbortController();
    const loops = [{ name: 'migration', run }];
    world.watch(this.host, superviseLeadership(consensus, loops, process, log, never));
  }

  /** Cuts the power, which loses whatever was not synced. */
  crash(): void {
    if (this.running === undefined) return;
    this.running.process.kill();
    this.running = undefined;
    this.#disk.crash(this.#deps.world.random);
  }

  async #keep(process: Process, store: Store, delayMs: number): Promise<void> {
    const snapshot = { index: store.index, chunks: [...store.snapshot()] };
    await sleep(process, delayMs);
    if (snapshot.index > (this.kept?.index ?? 0)) this.kept = snapshot;
  }

  #stateMachine(store: Store, check: () => void): StateMachine {
    const { world, oracle } = this.#deps;
    const refuse = (what: string) =>
      world.fail('no migration while an old manager remains', this.host, `it received ${what}`);
    const isOld = !this.isUpgraded;
    return {
      apply: (index, data) => {
        const transaction = StoreTransaction.decode(data);
        if (transaction.migrateTo !== undefined) {
          if (isOld) return refuse(`the migration at index ${index}`);
          oracle.migrating(index, this.#deps.managers);
        }
        store.apply(index, isOld ? withoutNewFields(transaction) : data);
        check();
      },
      snapshot: () => store.snapshot(),
      restore: () => world.fail('no errors', this.host, 'a snapshot was restored in one step'),
      *restoreInSteps(index, given) {
        const chunks = [...given];
        const { format = 1 } = StoreSnapshotChunk.decode(chunks[0] ?? new Uint8Array());
        if (isOld && format > 1) return refuse(`a snapshot of format ${format}`);
        if (store.index > 0) world.count(`snapshots of format ${format} over ${store.format}`);
        yield* store.restoreInSteps(index, chunks);
        check();
      },
    };
  }
}

/** Returns a manager that considers itself the leader. */
export function leaderOf(managers: readonly Manager[]): Manager | undefined {
  return managers.find(({ running }) => running?.consensus.status().isLeader);
}

/** Encodes a transaction as the previous release decodes it. */
function withoutNewFields({ id, atMs, actions }: StoreTransaction): Uint8Array {
  for (const { action } of actions) {
    const kind =
      action?.$case === 'create' || action?.$case === 'update' ? action.value.kind : undefined;
    const labels =
      kind?.$case === 'config' || kind?.$case === 'secret' ? kind.value.spec?.labels : {};
    for (const key in labels) if (key.startsWith('new.')) delete labels[key];
  }
  return StoreTransaction.encode({ id, atMs, actions }).finish();
}
