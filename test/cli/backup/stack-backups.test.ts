import test from 'ava';
import { stackBackups } from '../../../cli/backup/stack-backups.ts';
import {
  backupName,
  dataKeyOf,
  type NamedBackup,
  parseBackupName,
} from '../../../shared/backups/names.ts';
import type { VolumeLocationJson } from '../../../shared/docker/api/volume-location.ts';

const DAY_S = 86_400;
const state = (second: number) => backupName('c', second * 1_000);
const volume = (name: string, second: number) =>
  backupName(`volume-c-${name}@h1.abcdefgh@${dataKeyOf({ id: name })}`, second * 1_000);

function select(given: string, names: readonly string[]) {
  const locations = [
    { Volume: 'db', Services: ['shop_db'] },
    { Volume: 'uploads', Services: ['shop_web'], FormerVolumes: ['files'] },
    { Volume: 'other', Services: ['blog_web'] },
  ].map((one) => ({
    ...one,
    ID: one.Volume,
    NodeID: 'abcdefgh1',
  })) as unknown as VolumeLocationJson[];
  const facts = { stack: 'shop', services: ['shop_db', 'shop_web'], rows: [], locations };
  const { backups } = stackBackups(parseBackupName(given) as NamedBackup, names, facts);
  return backups.map(({ name }) => name);
}

const run = (second: number) => [
  state(second),
  ...['db', 'uploads', 'other'].map((name) => volume(name, second)),
];

test("any backup of a run selects the stack's volumes of that run", (t) => {
  const names = [DAY_S, DAY_S + 10, 2 * DAY_S].flatMap(run);
  for (const given of run(DAY_S))
    t.deepEqual(select(given, names), [volume('db', DAY_S), volume('uploads', DAY_S)]);
});

test('a volume that a second attempt has stored belongs to the run', (t) => {
  const names = [state(DAY_S), volume('db', DAY_S), volume('uploads', DAY_S + 1)];
  t.deepEqual(select(state(DAY_S), names), names.slice(1));
});

test('a run that lacks a volume is not completed from another run', (t) => {
  const names = [...run(DAY_S), state(2 * DAY_S), volume('db', 2 * DAY_S)];
  t.throws(() => select(state(2 * DAY_S), names), { message: /lacks uploads: .* --replace"$/ });
});

test('the backup of a copy that no service uses is never selected', (t) => {
  const stale = backupName('volume-c-db@h3.zzzzzzzz', DAY_S * 1_000);
  t.deepEqual(select(state(DAY_S), [...run(DAY_S), stale]), run(DAY_S).slice(1, 3));
  const withoutCurrent = [state(DAY_S), stale, volume('uploads', DAY_S)];
  t.throws(() => select(state(DAY_S), withoutCurrent), { message: /lacks db:/ });
});

test('a run from before a rename has the volume under its former name', (t) => {
  const names = [state(DAY_S), volume('db', DAY_S), volume('files', DAY_S)];
  t.deepEqual(select(state(DAY_S), names), names.slice(1));
});
