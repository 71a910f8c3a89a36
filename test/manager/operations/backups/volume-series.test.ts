// Runs several backups of a cluster whose volumes move, and checks what is selected, paused together and retained.

import { Readable } from 'node:stream';
import test from 'ava';
import type { BackupStore } from '../../../../manager/operations/backups/backup-store.ts';
import { backUpVolumes } from '../../../../manager/operations/backups/volumes.ts';
import { uncompressedArchive } from '../../../../shared/backups/io/archive-compression.ts';
import { backupName, parseBackupName, volumeStem } from '../../../../shared/backups/names.ts';
import {
  BackupSchedule,
  CopyState,
  NodeState,
  VolumeBackupSettings,
  VolumeLocation,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import { STACK_LABEL } from '../../../../shared/labels/names.ts';
import { silentLog } from '../../../../shared/log.ts';
import { framedArchive } from '../../../../shared/volumes/backup-stream.ts';
import { type NodeGet, VOLUME_REPORT_PATH } from '../../../../shared/volumes/node-report.ts';
import { formerCopy } from '../../../support/copies.ts';
import { clusterFixture, nodeFixture, serviceFixture } from '../../../support/objects.ts';
import { partialFake } from '../../../support/partial-fake.ts';
import { storeFixture } from '../../../support/store.ts';

const DAY_MS = 86_400_000;
const NODES = ['h1', 'h2', 'h3'];

/** The state of the cluster during one run. */
type Day = Readonly<{
  /** The volumes that each node reports, as names or as JSON. A node that is not listed has none. */
  volumes: Readonly<Record<string, readonly (string | object)[]>>;
  records?: readonly VolumeLocation[];
  /** The report's `WrittenTogether`. */
  together?: readonly (readonly string[])[];
  bytes?: number;
  down?: string;
  /** The volume whose upload fails. */
  failing?: string;
  /** Continues the run of the day before, as a new leader does. */
  continues?: boolean;
}>;

const record = (nodeId: string, more: Partial<VolumeLocation> = {}) =>
  VolumeLocation.fromPartial({ id: 'data', volume: 'data', nodeId, ...more });
const movedTo = (node: string, more: Partial<Day> = {}): Day => ({
  volumes: { [node]: ['data'] },
  records: [record(node)],
  ...more,
});
const mounts = ['shop_db', 'shop_wal', 'shared'].map((source) => ({ type: 'volume', source }));
const SERVICE = serviceFixture({
  spec: { name: 'shop_db', labels: { [STACK_LABEL]: 'shop' }, task: { container: { mounts } } },
});

function target(selection: Partial<VolumeBackupSettings> = { all: true }, keepCount = 2) {
  const settings = VolumeBackupSettings.fromPartial(selection);
  const schedule = BackupSchedule.fromPartial({ volumes: settings, keepCount });
  const sizes = new Map<string, number>();
  let [day, lastOfVolumes] = [0, [] as string[]];
  const backUp = async ({
    volumes,
    records = [],
    together = [],
    bytes = 9000,
    down,
    failing,
    continues = false,
  }: Day) => {
    day++;
    const { store, writer, clock } = await storeFixture({
      cluster: [
        clusterFixture({ spec: { backupSchedule: schedule }, backupStatus: { lastOfVolumes } }),
      ],
      node: NODES.map((id) =>
        nodeFixture({
          id,
          description: { hostname: id },
          status: { state: id === down ? NodeState.DOWN : NodeState.READY },
        }),
      ),
      service: [SERVICE],
      location: [...records],
    });
    const requests: string[] = [];
    const getFromNode: NodeGet = async ({ nodeId }, path) => {
      const { pathname, searchParams } = new URL(path, 'http://shoal');
      if (pathname === VOLUME_REPORT_PATH) {
        const Own = (volumes[nodeId] ?? []).map((one) => ({
          Driver: 'local',
          ...(typeof one === 'string' ? { Name: one } : one),
        }));
        return {
          status: 200,
          chunks: Readable.from([JSON.stringify({ Own, WrittenTogether: together })]),
        };
      }
      const names = searchParams.getAll('name');
      requests.push(`${names.join('+')}${searchParams.has('maxPauseMs') ? '' : ' live'}`);
      async function* archives() {
        for (const _ of names) yield* framedArchive(Readable.from([new Uint8Array(bytes)]));
      }
      return { status: 200, chunks: archives() };
    };
    const files = partialFake<BackupStore>({
      encodeVolume: undefined,
      list: async (start) =>
        [...sizes].flatMap(([name, bytes]) => (name.startsWith(start) ? [{ name, bytes }] : [])),
      async putStream(name, parts) {
        const { length } = Buffer.concat(await Array.fromAsync(parts));
        if (parseBackupName(name)?.volume === failing) throw new Error('no space left');
        sizes.set(name, length);
        return length;
      },
      async remove(name) {
        sizes.delete(name);
        return 'removed';
      },
    });
    async function* seal(_passphrase: string, messages: AsyncIterable<Uint8Array>) {
      for await (const bytes of messages) yield { bytes };
    }
    const attempt = { forMs: (day - Number(continues)) * DAY_MS, nameMs: day * DAY_MS, continues };
    const result = await backUpVolumes(
      { store, writer, clock, log: silentLog, seal, uncompress: uncompressedArchive, getFromNode },
      { clusterId: 'c', schedule, settings, passphrase: '', attempt, files },
      new AbortController().signal,
    );
    lastOfVolumes = result.last;
    return { ...result, requests };
  };
  return {
    backUp,
    /** Adds a run of an earlier version, whose names have no data key. */
    addOld(...nodes: string[]) {
      day++;
      for (const ID of nodes)
        sizes.set(backupName(volumeStem('c', 'data', { ID, Hostname: ID }), day * DAY_MS), 9000);
    },
    stored: () => summary([...sizes.keys()]),
  };
}

/** Describes each backup as `VOLUME@NODE/DAY`, without the volume `data`. */
function summary(names: readonly string[]): string {
  return names
    .flatMap((name) => parseBackupName(name) ?? [])
    .map(
      ({ volume, node, atMs }) =>
        `${volume === 'data' ? '' : `${volume}@`}${node}/${atMs / DAY_MS}`,
    )
    .join(' ');
}

test('retention and the check for small backups follow a volume through its moves', async (t) => {
  const { backUp, stored } = target();
  for (const node of NODES) await backUp(movedTo(node));
  t.is(stored(), 'h2/2 h3/3');
  const { shrunk, last } = await backUp(movedTo('h1', { bytes: 1000 }));
  t.deepEqual([summary(shrunk), summary(last), stored()], ['h1/4', 'h1/4', 'h2/2 h3/3 h1/4']);
});

test('the backups that an earlier version made on other nodes join the series', async (t) => {
  const { addOld, backUp, stored } = target();
  for (const node of ['gone', 'h1', 'h2']) addOld(node);
  t.is((await backUp(movedTo('h3', { bytes: 1000 }))).shrunk.length, 1);
  await backUp(movedTo('h3', { down: 'h1' }));
  t.is(
    stored(),
    'gone/1 h1/2 h2/3 h3/4 h3/5',
    'a node that is down can have another volume with the name',
  );
  await backUp(movedTo('h3'));
  t.is(stored(), 'gone/1 h1/2 h2/3 h3/5 h3/6', 'each former node can have had data of its own');
});

test('a volume without a record has a series on each node, unless it has moved', async (t) => {
  const { backUp, stored } = target();
  await backUp({ volumes: { h1: ['data'], h2: ['data'] } });
  for (let run = 0; run < 3; run++) await backUp({ volumes: { h1: ['data'] } });
  t.is(stored(), 'h2/1 h1/3 h1/4');

  const moved = target();
  await moved.backUp({ volumes: { h1: ['data'] } });
  const volumes = { h1: [{ Name: 'data', Outdated: true }], h2: ['data'] };
  for (let run = 0; run < 2; run++) await moved.backUp({ volumes });
  t.is(moved.stored(), 'h2/2 h2/3');
});

test('another volume with the same name neither displaces backups nor makes them look small', async (t) => {
  const { addOld, backUp, stored } = target();
  addOld('h1', 'h2');
  const { shrunk } = await backUp(movedTo('h3', { bytes: 1000 }));
  t.deepEqual([shrunk, stored()], [[], 'h1/1 h2/1 h3/2']);

  const two = target(undefined, 1);
  const placed = (first: string, second: string): Day => ({
    volumes: { [first]: ['data'], [second]: ['data'] },
    records: [record(first), record(second, { id: 'data/other' })],
  });
  await two.backUp(placed('h1', 'h2'));
  await two.backUp({ ...placed('h2', 'h3'), down: 'h3' });
  t.is(two.stored(), 'h2/1 h2/2');
});

test('the backups of data that a failover left behind stay until a copy is chosen', async (t) => {
  const { backUp, stored } = target(undefined, 1);
  await backUp(movedTo('h1'));
  const records = [record('h2'), formerCopy(record('h2'), 'h1')];
  for (let run = 0; run < 2; run++) await backUp(movedTo('h2', { records }));
  t.is(stored(), 'h1/1 h2/3');
  await backUp(movedTo('h2'));
  t.is(stored(), 'h2/4');
});

test('the backups of a replacement that was given up do not count', async (t) => {
  const { backUp, stored } = target(undefined, 3);
  for (let run = 0; run < 2; run++) await backUp(movedTo('h1'));
  const failedOver = movedTo('h2', { records: [record('h2'), formerCopy(record('h2'), 'h1')] });
  for (let run = 0; run < 2; run++) await backUp(failedOver);
  t.is(summary((await backUp(failedOver)).last), 'h1/2 h2/5');
  const period = { sinceMs: 2.5 * DAY_MS, untilMs: 5.5 * DAY_MS };
  const records = [record('h1'), formerCopy(record('h1'), 'h2', CopyState.ABANDONED, period)];
  t.is(summary((await backUp(movedTo('h1', { records }))).last), 'h1/6');
  t.is(stored(), 'h1/1 h1/2 h2/4 h2/5 h1/6');
  for (let run = 0; run < 2; run++) await backUp(movedTo('h1', { records }));
  t.is(stored(), 'h2/5 h1/6 h1/7 h1/8');
});

test('all volumes or those of a stack are selected, with exclusions and modes', async (t) => {
  const h1 = [
    ...['shop_db', 'shop_wal', 'shared', 'other', 'f'.repeat(64)],
    { Name: 'shop_old', Labels: { [STACK_LABEL]: 'shop', 'shoal.backup': 'live' } },
    { Name: 'off', Labels: { [STACK_LABEL]: 'shop', 'shoal.backup': 'off' } },
    { Name: 'nfs', Labels: { [STACK_LABEL]: 'shop' }, External: true },
  ];
  const run = (settings: Partial<VolumeBackupSettings>) =>
    target(settings).backUp({ volumes: { h1 } });
  t.like(await run({ all: true, selected: ['other:live'], excluded: ['shared'] }), {
    requests: ['other live', 'shop_db', 'shop_old live', 'shop_wal'],
    status: { stored: 4, failed: 0 },
  });
  t.like(await run({ stacks: ['shop', 'shpo'], excluded: ['shop_db:wal'] }), {
    requests: ['shared', 'shop_db', 'shop_old live'],
    status: { stored: 3, failed: 0, warnings: ['stack shpo has no volumes'] },
  });
});

test('an unwritten volume is skipped, unless it had data at its last backup', async (t) => {
  const { backUp } = target();
  const unwritten = { volumes: { h1: [{ Name: 'data', Unwritten: true }] }, bytes: 100 };
  t.deepEqual((await backUp(unwritten)).requests, []);
  await backUp({ volumes: { h1: ['data'] } });
  t.is(summary((await backUp(unwritten)).shrunk), 'h1/3');
});

test('the volumes that containers write together are requested together', async (t) => {
  const volumes = { h1: ['a', 'b', 'c', 'd', 'e'] };
  const together = [
    ['c', 'a'],
    ['b', 'c', 'e'],
  ];
  const { requests, status } = await target({ all: true, selected: ['e:live'] }).backUp({
    volumes,
    together,
  });
  t.deepEqual([requests, status.stored], [['a+b+c', 'd', 'e live'], 5]);
});

test('an incomplete group displaces no backup, and a new leader copies all of it again', async (t) => {
  const { backUp, stored } = target(undefined, 1);
  const day = { volumes: { h1: ['a', 'b', 'c', 'd'] }, together: [['a', 'b', 'c']] };
  await backUp(day);
  t.like((await backUp({ ...day, failing: 'b' })).status, { stored: 2, failed: 2 });
  t.is(stored(), 'a@h1/1 b@h1/1 c@h1/1 a@h1/2 d@h1/2');
  t.deepEqual((await backUp({ ...day, continues: true })).requests, ['a+b+c']);
  t.is(stored(), 'd@h1/2 a@h1/3 b@h1/3 c@h1/3');
});

test('a volume does not expire the backups of a deleted volume with the same name', async (t) => {
  const { backUp, stored } = target({ all: true }, 1);
  await backUp(movedTo('h1'));
  const deleted = VolumeLocation.fromPartial({
    id: 'deleted:data',
    deletion: { volume: 'data', atMs: 1.5 * DAY_MS },
  });
  for (let day = 2; day <= 3; day++)
    await backUp(movedTo('h1', { records: [record('h1'), deleted] }));
  t.is(stored(), 'h1/1 h1/3');
});
