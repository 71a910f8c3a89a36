// The simulation in test/sim/migration compares replicas during a whole upgrade.
import test from 'ava';
import { migrationEntry } from '../../../manager/store/migration.ts';
import { Store } from '../../../manager/store/store.ts';
import { createAction, removeAction, updateAction } from '../../../manager/store/tables.ts';
import type { Change } from '../../../manager/store/types.ts';
import { StoreWriter } from '../../../manager/store/writer.ts';
import type { Config } from '../../../shared/gen/shoal/v1/objects.ts';
import { StoreSnapshotChunk } from '../../../shared/gen/shoal/v1/store.ts';
import { CURRENT_FORMAT, NewerFormatError } from '../../../shared/migrations/format.ts';
import { MIGRATIONS } from '../../../shared/migrations/list.ts';
import type { Migration } from '../../../shared/migrations/types.ts';
import { ManualClock } from '../../support/manual-clock.ts';
import { configFixture, secretFixture } from '../../support/objects.ts';
import { SeededRandom } from '../../support/seeded-random.ts';
import { applyDirect, InMemoryConsensus } from '../../support/store.ts';
import { TEST_MIGRATION, withLabels } from '../../support/test-migration.ts';

const CONFIG = configFixture({ id: 'c', spec: { name: 'c', labels: { 'old.count': '1' } } });
const SECRET = secretFixture({ id: 's', spec: { name: 's', labels: { config: 'c' } } });

/** Copies a field of format 2 from another object. */
const FORMAT_3: Migration = {
  ...TEST_MIGRATION,
  format: 3,
  store: {
    conversions: [
      {
        table: 'secret',
        convert: (secret, stored) =>
          withLabels(secret, { third: stored.get('config', 'c')?.spec?.labels['new.count'] }),
      },
    ],
  },
};

/** Returns a store of the previous release, and one of this version that has restored its snapshot. */
function replicas(migrations = [TEST_MIGRATION]) {
  const old = new Store({ migrations: [] });
  applyDirect(old, [createAction('config', CONFIG), createAction('secret', SECRET)]);
  const store = new Store({ migrations });
  store.restore(old.index, old.snapshot());
  const changes: Change[] = [];
  store.onCommit((batch) => changes.push(...batch.changes));
  const told = () => changes.splice(0).map(({ action, table }) => `${action} ${table}`);
  return { old, store, told };
}

const bytesOf = (store: Store) => Buffer.concat([...store.snapshot()]);
const configOf = (store: Store) => store.get('config', 'c') as Config;
const summaryOf = (store: Store) => store.get('secret', 's')?.spec?.labels['new.summary'];

test('the formats of the migrations are consecutive, and a new store has the last one', (t) => {
  t.deepEqual(
    MIGRATIONS.map(({ format }) => format),
    Array.from({ length: CURRENT_FORMAT - 1 }, (_, at) => at + 2),
  );
  t.is(new Store().format, CURRENT_FORMAT);
});

test('reads and indexes have the new shapes, while snapshots equal those of the previous release', (t) => {
  const { old, store } = replicas();
  t.is(store.format, 1);
  t.deepEqual(configOf(store).spec?.labels, { 'new.count': '1' });
  t.is(store.countByKey('config', 'label', 'new.count'), 1);
  t.is(store.countByKey('config', 'label', 'old.count'), 0);
  t.deepEqual(bytesOf(store), bytesOf(old));
});

test('a snapshot does not see the entries that are applied while it is read', (t) => {
  const { old, store } = replicas();
  const chunks = store.snapshot();
  applyDirect(store, [removeAction('config', 'c')]);
  store.apply(store.index + 1, migrationEntry(2));
  t.deepEqual(Buffer.concat([...chunks]), bytesOf(old));
});

test('an object is converted again when an object that its conversion has read changes', (t) => {
  const { old, store, told } = replicas();
  applyDirect(store, [updateAction('config', withLabels(configOf(old), { 'old.count': '2' }))]);
  t.deepEqual([summaryOf(store), told()], ['2', ['update config', 'update secret']]);
  applyDirect(store, [removeAction('config', 'c')]);
  t.deepEqual([summaryOf(store), told()], ['none', ['remove config', 'update secret']]);
});

test('a migration stores the objects that readers saw, and watchers see only the created ones', (t) => {
  const { old, store, told } = replicas();
  const seen = configOf(store);
  const earlier: Buffer[] = [];
  store.beforeMigration(() => earlier.push(bytesOf(store)));
  store.apply(store.index + 1, migrationEntry(2));
  store.apply(store.index + 1, migrationEntry(2));
  t.deepEqual([store.format, told(), earlier], [2, ['create sink'], [bytesOf(old)]]);
  t.is(configOf(store), seen);
  const restored = new Store({ migrations: [TEST_MIGRATION] });
  restored.restore(store.index, store.snapshot());
  t.deepEqual([restored.format, configOf(restored)], [2, seen]);
});

test('a follower that receives a snapshot reports only real changes, in either format', (t) => {
  const [leader, follower] = [replicas(), replicas()];
  follower.store.restore(1, leader.store.snapshot());
  t.deepEqual(follower.told(), []);
  leader.store.apply(2, migrationEntry(2));
  follower.store.restore(2, leader.store.snapshot());
  t.deepEqual([follower.store.format, follower.told()], [2, ['create sink']]);
});

test('with two pending migrations, the second reads the result of the first', (t) => {
  const previous = replicas().store;
  const { store, told } = replicas([TEST_MIGRATION, FORMAT_3]);
  t.is(store.get('secret', 's')?.spec?.labels.third, '1');
  for (const one of [previous, store]) one.apply(2, migrationEntry(2));
  t.deepEqual([store.format, told()], [2, ['create sink']]);
  t.deepEqual(bytesOf(store), bytesOf(previous));
  t.is(store.get('secret', 's')?.spec?.labels.third, '1');
});

test('a write that was reverted is repeated in the new shape if the migration overtakes it', async (t) => {
  const { store } = replicas();
  const consensus = new InMemoryConsensus(store, { commitIndex: store.index });
  const [clock, random] = [new ManualClock(), new SeededRandom(1)];
  const writer = new StoreWriter({ consensus, store, clock, random });
  const write = (count: string) =>
    writer.write([updateAction('config', withLabels(configOf(store), { 'new.count': count }))]);
  await write('2');
  t.false(bytesOf(store).includes('new.count'));
  await Promise.all([writer.migrate(2), write('3')]);
  t.deepEqual(configOf(store).spec?.labels, { 'new.count': '3' });
});

test('an entry or a snapshot of a newer format is refused, and changes nothing', (t) => {
  const { store } = replicas();
  const before = bytesOf(store);
  const format = CURRENT_FORMAT + 1;
  const refusal = {
    instanceOf: NewerFormatError,
    message: new RegExp(`has data format ${format}`),
  };
  t.throws(() => store.apply(2, migrationEntry(format)), refusal);
  const chunk = StoreSnapshotChunk.encode({ index: 2, format, objects: [] }).finish();
  t.throws(() => store.restore(2, [chunk]), refusal);
  t.deepEqual(bytesOf(store), before);
});

test('a migrated snapshot starts with an object without a kind, at which 0.7.0 stops', (t) => {
  const [first = new Uint8Array()] = new Store().snapshot();
  t.deepEqual(StoreSnapshotChunk.decode(first).objects, [{ kind: undefined }]);
});
