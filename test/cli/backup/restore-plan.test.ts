import test from 'ava';
import {
  affectedServices,
  foreignRestores,
  groupWarnings,
  restoreLines,
  type VolumeRestore,
} from '../../../cli/backup/restore-plan.ts';
import { backupName, type NamedBackup, parseBackupName } from '../../../shared/backups/names.ts';
import type { ServiceSpecJson } from '../../../shared/docker/api/service-spec.ts';
import type { VolumeRowJson } from '../../../shared/docker/api/volume-overview.ts';
import {
  AVAILABILITY_GROUP_LABEL,
  SHARED_MOUNTS_LABEL,
  STACK_LABEL,
} from '../../../shared/labels/names.ts';

const RUN_MS = Date.parse('2026-01-05T03:00:00Z');

const restore = (from: string, Volume = from, copiedAtMs?: number): VolumeRestore => ({
  backup: parseBackupName(backupName(`volume-k3x9-${from}`, RUN_MS)) as NamedBackup,
  ...{ Volume, Node: undefined, copiedAtMs },
});
const service = (stack: string, key: string, Source: string, ReadOnly = false, labels = {}) =>
  ({
    Name: `${stack}_${key}`,
    Labels: { [STACK_LABEL]: stack, ...labels },
    TaskTemplate: {
      ContainerSpec: { Mounts: [{ Type: 'volume', Source, Target: '/data', ReadOnly }] },
    },
  }) as unknown as ServiceSpecJson;
const row = (Name: string, stack: string, users: string[] = []) =>
  ({
    Name,
    Labels: { [STACK_LABEL]: stack },
    Users: users.map((Service) => ({ Service })),
  }) as unknown as VolumeRowJson;

const services = [
  service('prod', 'db', 'prod_db'),
  service('test', 'db', 'test_db'),
  service('test', 'report', 'prod_db', true),
  service('prod', 'files', 'files'),
  service('test', 'files', 'files'),
  service('test', 'media', 'prod_media', false, { [SHARED_MOUNTS_LABEL]: '/data' }),
  service('prod', 'media', 'prod_media'),
  service('prod', 'kv', 'kv-{{.Task.Slot}}'),
];
const rows = [row('files', 'prod'), row('kv-1', 'prod', ['prod_kv'])];

// biome-ignore format: a table
for (const [title, stack, wanted, isRefused] of [
  ['its own volume, which another stack reads', 'prod', restore('prod_db'), false],
  ['a volume that it has created and shares', 'prod', restore('files'), false],
  ['a volume that it marks as shared', 'test', restore('prod_media'), false],
  ['a volume that another stack has created and writes', 'test', restore('files'), true],
  ['a volume that it only reads', 'test', restore('prod_db'), true],
  ['the volume of the backup', undefined, restore('files'), false],
  ['another volume of its stack', undefined, restore('prod_db', 'files'), false],
  ['a new volume', undefined, restore('prod_db', 'copy'), false],
  ['a volume from a backup without a stack', undefined, restore('old', 'prod_db'), false],
  ['the volume of another stack', undefined, restore('test_db', 'prod_db'), true],
  ["the volume of another stack's slot", undefined, restore('test_db', 'kv-1'), true],
] as const) {
  test(`a restore ${isRefused ? 'needs the' : 'needs no'} flag for ${title}`, (t) => {
    const refusals = foreignRestores([wanted], { stack, services, rows });
    t.regex(refusals.join(), isRefused ? /the data of prod_.* stack test: .*--allow-shared-volumes/ : /^$/);
  });
}

test("the plan has each volume's own time, and the services of all stacks that stop", (t) => {
  const restores = [
    restore('prod_db', 'prod_db', RUN_MS + 1200),
    restore('files', 'files', RUN_MS + 43_100),
  ];
  const stopped = affectedServices(restores, { stack: 'prod', services, rows });
  const [first, second, stop = '', warning = ''] = restoreLines(restores, stopped, true);
  t.is(first, 'Volume prod_db gets the content of 2026-01-05T03:00:01Z');
  t.is(second, 'Volume files gets the content of 2026-01-05T03:00:43Z');
  t.regex(stop, /^The tasks of prod_db, prod_files, test_files, test_report stop/);
  t.regex(warning, /^Warning: .* over 42 s/);
});

test("the plan does not present the start of a run as a volume's time", (t) => {
  const lines = restoreLines([restore('prod_db'), restore('files')], [], true).join('\n');
  t.regex(lines, /the backup run that began at 2026-01-05T03:00:00Z/);
  t.regex(lines, /Warning: the volumes were backed up one after the other, so/);
});

test('a restore warns if only some members of an availability group get old data', (t) => {
  const names = ['a', 'b', 'c'];
  const services = names.map((key) =>
    service('shop', key, key, false, { [AVAILABILITY_GROUP_LABEL]: 'etcd' }),
  );
  const facts = { stack: undefined, services, rows: [] };
  t.regex(
    groupWarnings([restore('a')], facts).join(),
    /group etcd gets old data in shop_a, and keeps its current data in shop_b, shop_c/,
  );
  t.deepEqual(
    groupWarnings(
      names.map((name) => restore(name)),
      facts,
    ),
    [],
  );
  t.deepEqual(groupWarnings([restore('other')], facts), []);
});

test('the plan distinguishes the copies of one volume', (t) => {
  const one = restore('files');
  const copies = ['h1', 'h2'].map((node) => ({ ...one, backup: { ...one.backup, node } }));
  t.regex(restoreLines(copies, [], true).join('\n'), /backed up on h1\n.*backed up on h2\n/);
});
