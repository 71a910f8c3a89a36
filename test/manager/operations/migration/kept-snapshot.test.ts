import {
  createReadStream,
  existsSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  truncateSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { readBackup } from '../../../../agent/cluster/node/backup.ts';
import { KeptSnapshot } from '../../../../manager/operations/migration/io/kept-snapshot.ts';
import { migrationEntry } from '../../../../manager/store/migration.ts';
import { Store } from '../../../../manager/store/store.ts';
import { createAction } from '../../../../manager/store/tables.ts';
import { openSealedBackup } from '../../../../shared/backups/io/open-sealed-backup.ts';
import { silentLog } from '../../../../shared/log.ts';
import { formatUnlockKey } from '../../../../shared/pki/unlock-key.ts';
import { ManualClock } from '../../../support/manual-clock.ts';
import { clusterFixture, secretFixture } from '../../../support/objects.ts';
import { applyDirect } from '../../../support/store.ts';

const [KEY, NEXT_KEY] = [new Uint8Array(32).fill(1), new Uint8Array(32).fill(2)];
const WRONG = { message: /the passphrase is wrong/ };

function setUp(t: ExecutionContext) {
  const stateDir = mkdtempSync(join(tmpdir(), 'shoal-kept-'));
  t.teardown(() => rmSync(stateDir, { recursive: true }));
  const directory = join(stateDir, 'before-migration');
  const file = join(directory, 'cluster.backup');
  const old = new Store({ migrations: [] });
  applyDirect(old, [
    createAction('cluster', clusterFixture()),
    createAction('secret', secretFixture()),
  ]);
  const store = new Store();
  store.restore(old.index, old.snapshot());
  const start = (key?: Uint8Array, replica = store) =>
    new KeptSnapshot({ store: replica, clock: new ManualClock(), log: silentLog }, stateDir, key);
  const stored = () => readFileSync(join(directory, 'passphrase'), 'utf8').trim();
  const read = async (passphrase: string) => {
    await using stream = createReadStream(file);
    const { messages } = await openSealedBackup(stream[Symbol.asyncIterator](), passphrase);
    const { header, chunks } = await readBackup(messages);
    return { format: header.format, index: header.index, state: Buffer.concat(chunks) };
  };
  const earlier = { format: 1, index: 1, state: Buffer.concat([...old.snapshot()]) };
  return { old, store, start, stored, read, earlier, directory, file };
}

test('the snapshot is an encrypted backup of the state at the time of the call', async (t) => {
  const { store, start, stored, read, earlier, file } = setUp(t);
  const saved = start().save();
  store.apply(2, migrationEntry(2));
  await saved;
  t.deepEqual(await read(stored()), earlier);
  t.false(readFileSync(file).includes('hush'));
});

test('a later state replaces the snapshot, and the replay of an earlier one does not', async (t) => {
  const { old, store, start, stored, read, directory } = setUp(t);
  await start().save();
  applyDirect(store, [createAction('secret', secretFixture())]);
  await start().save();
  await start(undefined, old).save();
  t.like(await read(stored()), { index: 2 });
  t.deepEqual(readdirSync(directory).sort(), ['cluster.backup', 'passphrase']);
});

test('the snapshot follows autolock and its keys, and no earlier passphrase opens it', async (t) => {
  const { start, stored, read, earlier, directory } = setUp(t);
  const kept = start();
  await kept.save();
  let previous = stored();
  for (const key of [KEY, NEXT_KEY, undefined]) {
    await kept.setKey(key);
    t.is(existsSync(join(directory, 'passphrase')), key === undefined);
    await t.throwsAsync(read(previous), WRONG);
    previous = key ? formatUnlockKey(key) : stored();
    t.deepEqual(await read(previous), earlier);
  }
});

test('the snapshot survives a restart with the previous key during a rotation', async (t) => {
  const { start, read, earlier } = setUp(t);
  await start(KEY).save();
  await start(KEY).setKey(NEXT_KEY);
  await start(KEY).setKey(NEXT_KEY);
  t.deepEqual(await read(formatUnlockKey(NEXT_KEY)), earlier);
});

test('a snapshot that cannot be encrypted for a new key is deleted', async (t) => {
  const { start, directory, file } = setUp(t);
  const kept = start(KEY);
  await kept.save();
  truncateSync(file, readFileSync(file).length - 1);
  await kept.setKey(NEXT_KEY);
  t.false(existsSync(directory));
});

test('a cluster that was never migrated gets no files', async (t) => {
  const { start, directory } = setUp(t);
  await start().setKey(undefined);
  t.false(existsSync(directory));
});
