import test from 'ava';
import { EMPTY_CONF } from '../../../../manager/raft/core/conf-change.ts';
import { MemoryLog } from '../../../../manager/raft/core/memory-log.ts';
import type { Entry, SnapshotMeta } from '../../../../manager/raft/core/types.ts';
import { MemberRegistry } from '../../../../manager/raft/node/members.ts';
import { NodeSnapshots } from '../../../../manager/raft/node/node-snapshots.ts';
import type { SnapshotSink } from '../../../../manager/raft/node/ports.ts';

const MIB = 1 << 20;

/** A fixture for snapshots and log compaction. A snapshot's commit waits until the test releases it. */
class World {
  readonly view = new MemoryLog();
  readonly adopted: number[] = [];
  readonly aborted: number[] = [];
  readonly fatal: unknown[] = [];
  asked = 0;
  needed: number | undefined;
  #commits: PromiseWithResolvers<void>[] = [];
  readonly snapshots: NodeSnapshots;
  constructor(snapshotEveryEntries = 10, trailingEntries = 5) {
    const registry = new MemberRegistry();
    registry.reset(0, EMPTY_CONF, { members: [], removed: [] });
    this.snapshots = new NodeSnapshots(
      {
        storage: {
          beginSnapshot: (meta: SnapshotMeta) => this.#sink(meta),
          adoptSnapshot: ({ index }: SnapshotMeta) => this.adopted.push(index),
          compact: () => undefined,
        },
        view: this.view,
        registry,
        neededFrom: () => this.needed,
        ask: () => this.asked++,
        fatal: (error) => this.fatal.push(error),
      },
      { snapshotEveryEntries, trailingEntries },
    );
  }
  #sink({ index }: SnapshotMeta): SnapshotSink {
    const commit = Promise.withResolvers<void>();
    return {
      write: () => undefined,
      commit: () => {
        this.#commits.push(commit);
        return commit.promise;
      },
      abort: () => this.aborted.push(index),
    };
  }
  /** Appends entries that are durable and applied. */
  entries(count: number, bytes = 1): void {
    const first = this.view.lastIndex() + 1;
    const data = new Uint8Array(bytes);
    const entries = Array.from(
      { length: count },
      (_, i): Entry => ({ index: first + i, term: 1, type: 'normal', data }),
    );
    this.view.append(entries);
    this.snapshots.handedOut(entries);
    this.snapshots.applied(this.view.lastIndex());
  }
  write(index: number): void {
    this.snapshots.begin(index);
    this.snapshots.chunk(new Uint8Array(1));
    this.snapshots.end(true);
  }
  async synced(): Promise<void> {
    for (const { resolve } of this.#commits.splice(0)) resolve();
    await new Promise(setImmediate);
  }
  install(index: number): void {
    this.view.install({ index, term: 2, confState: EMPTY_CONF });
  }
}

test('a local snapshot is skipped when a newer one has arrived from the leader', async (t) => {
  const world = new World();
  world.entries(10);
  t.is(world.asked, 1);
  world.install(10); // The leader's snapshot has the same index.
  world.write(10);
  world.install(50);
  world.write(10);
  await world.synced();
  t.deepEqual([world.adopted, world.aborted, world.fatal], [[], [], []]);
});

test('a local snapshot is ignored if a newer one arrives from the leader during its sync', async (t) => {
  const world = new World();
  world.entries(10);
  world.write(10);
  world.install(50);
  await world.synced();
  t.deepEqual([world.adopted, world.fatal], [[], []]);
  t.deepEqual([world.view.snapshot()?.index, world.view.firstIndex()], [50, 51]);
  world.entries(10);
  t.is(world.asked, 2, 'and the next one is asked for as ever');
});

test('no snapshot is requested while another is being written or synced', async (t) => {
  const world = new World();
  world.entries(10);
  world.entries(10);
  t.is(world.asked, 1);
  world.write(10);
  world.entries(10);
  t.is(world.asked, 1, 'it is not on disk yet');
  await world.synced();
  t.deepEqual(world.adopted, [10]);
  world.entries(1);
  t.is(world.asked, 2);
});

test('a snapshot is due at the byte threshold, regardless of the entry count', (t) => {
  const world = new World(1_000_000);
  world.entries(31, MIB);
  t.is(world.asked, 0);
  world.entries(1, MIB);
  t.is(world.asked, 1);
});

test('entries kept for slow members are bounded in bytes', async (t) => {
  const world = new World(20, 1_000);
  world.entries(20, MIB);
  world.write(20);
  await world.synced();
  t.is(20 - world.view.firstIndex() + 1, 7, 'MiB, but for what comes on top of an entry');
});

test('a member that is catching up delays compaction, up to a byte limit', async (t) => {
  const near = new World(20, 0);
  near.entries(20, MIB);
  near.needed = 3;
  near.write(20);
  await near.synced();
  t.is(near.view.firstIndex(), 3);
  const far = new World(40, 0);
  far.entries(40, MIB);
  far.needed = 3;
  far.write(40);
  await far.synced();
  t.is(far.view.firstIndex(), 41, 'it is sent a snapshot in any case: nothing is kept in vain');
});
