import test from 'ava';
import { coverageCells, coverageWarnings } from '../../../cli/backup/coverage-text.ts';
import { retentionOf } from '../../../cli/backup/retention-text.ts';
import {
  backupName,
  dataKeyOf,
  newestBackups,
  parseBackupName,
  volumeStem,
} from '../../../shared/backups/names.ts';
import type { BackupJson } from '../../../shared/docker/api/backup.ts';
import {
  Volume,
  VolumeBackupSettings,
  VolumeLocation,
} from '../../../shared/gen/shoal/v1/objects.ts';
import { BINDS_LABEL, STACK_LABEL } from '../../../shared/labels/names.ts';
import { bindVolumeName } from '../../../shared/model/volume/derived-volumes.ts';
import { withCoverage, writableHostPaths } from '../../../shared/volumes/backup-coverage.ts';
import { volumeOverview } from '../../../shared/volumes/overview.ts';
import { nodeFixture, serviceFixture } from '../../support/objects.ts';
import { partialFake } from '../../support/partial-fake.ts';

const DAY_MS = 86_400_000;
const UPLOADS = bindVolumeName('blog', './uploads');
const RECORD = VolumeLocation.fromPartial({
  id: 'blog_db',
  volume: 'blog_db',
  nodeId: 'h2',
  bindings: [{ service: 'blog_web', slot: 1 }],
});
const SERVICE = serviceFixture({
  spec: {
    name: 'blog_web',
    labels: { [STACK_LABEL]: 'blog', [BINDS_LABEL]: '[{"source":"./uploads","kind":"volume"}]' },
    task: {
      container: {
        mounts: [
          { type: 'volume', source: 'blog_db' },
          { type: 'volume', source: UPLOADS },
          { type: 'cluster', source: 'blog_files' },
          { type: 'bind', source: '/srv/media' },
          { type: 'bind', source: '/srv/conf', readOnly: true },
          { type: 'bind', source: '/var/run/docker.sock' },
        ],
      },
    },
  },
});

const backup = (day: number, volume: string, ID: string, dataKey = '') =>
  backupName(volumeStem('c', volume, { ID, Hostname: ID }, dataKey), day * DAY_MS);

function overviewOf(
  settings: Partial<VolumeBackupSettings> | undefined,
  lastBackups: string[] = [],
) {
  const volumes = ['blog_files', 'idle'].map((name) =>
    Volume.fromPartial({ id: name, spec: { name } }),
  );
  const objects = { volumes, claims: [], nodes: [nodeFixture({ id: 'h2' })] };
  const own = ['blog_db', UPLOADS, 'f'.repeat(64)].map((name) => ({
    name,
    driver: 'local',
    labels: {},
    usedBytes: 0,
    problem: '',
  }));
  const reports = [{ nodeId: 'h2', hostname: 'h2', report: { own, mounted: [], warnings: [] } }];
  const facts = { ...objects, services: [SERVICE], locations: [RECORD], reports, lastBackups };
  const Volumes = withCoverage(volumeOverview(objects, reports, [RECORD]).Volumes, {
    ...facts,
    settings: settings && VolumeBackupSettings.fromPartial(settings),
  });
  return { NodeID: '', Volumes, Warnings: [], HostPaths: writableHostPaths([SERVICE]) };
}

test('a schedule names the data that it leaves out', (t) => {
  const others = [
    'not backed up: host path /srv/media (blog_web): only volumes can be backed up',
    'not backed up: anonymous volumes (1): only volumes with a name are selected',
  ];
  const schedule = (...Excluded: string[]) =>
    partialFake<BackupJson>({ Volumes: { Selected: [], Labeled: false, Excluded } });
  t.deepEqual(coverageWarnings(schedule(), overviewOf({ selected: ['blog_files', 'idle'] })), [
    `not backed up: volume ${UPLOADS} (blog_web:./uploads): not selected`,
    'not backed up: volume blog_db (blog_web:db): not selected',
    ...others,
    'to back up all volumes, run "shoal backup schedule --all-volumes"',
  ]);
  const excluded = ['blog_web:./uploads', 'blog_web:uploads'];
  t.deepEqual(coverageWarnings(schedule(...excluded), overviewOf({ all: true, excluded })), [
    `not backed up: volume ${UPLOADS} (blog_web:./uploads): excluded`,
    'not backed up: volume idle: not mounted',
    ...others,
    '--exclude blog_web:uploads matches no volume: see "shoal volume ls"',
  ]);
});

test('each volume shows its service, its name in the file and its last backup on any node', (t) => {
  const last = [backup(1, 'blog_db', 'h1', dataKeyOf(RECORD)), backup(1, UPLOADS, 'h2')];
  const { Volumes } = overviewOf({ stacks: ['blog'], excluded: [UPLOADS] }, last);
  t.deepEqual(
    Volumes.map((row) => coverageCells(row, 4 * DAY_MS).join(' | ')),
    [
      'blog_web | ./uploads | 3 days ago (excluded)',
      'blog_web | db | 3 days ago',
      'blog_web | files | pending',
      '- | - | none (anonymous)',
      '- | - | none (not selected)',
    ],
  );
});

test('a volume that was written after the last report of its node is not called unwritten', (t) => {
  const omissionOf = (content: string, isOpen: boolean, usedBytes: number | undefined) => {
    const storage = [{ kind: 'volume', name: 'blog_db', content, isOpen }];
    const node = nodeFixture({ id: 'h2', description: { contents: { storage } } });
    const objects = { volumes: [], claims: [], nodes: [node] };
    const own = [{ name: 'blog_db', driver: 'local', labels: {}, usedBytes, problem: '' }];
    const reports = [{ nodeId: 'h2', hostname: 'h2', report: { own, mounted: [], warnings: [] } }];
    const facts = { ...objects, services: [SERVICE], locations: [RECORD], reports };
    const { Volumes } = volumeOverview(objects, reports, [RECORD]);
    const [row] = withCoverage(Volumes, { ...facts, settings: undefined, lastBackups: [] });
    return row?.Backup?.Omitted;
  };
  t.is(omissionOf('empty', true, 0), 'unwritten');
  t.is(omissionOf('empty', false, undefined), 'unwritten');
  t.is(omissionOf('disposable', false, 4096), 'unwritten');
  t.is(omissionOf('empty', true, 4096), 'not selected');
  t.is(omissionOf('empty', false, 4096), 'not selected');
  t.is(omissionOf('empty', true, undefined), 'not selected', 'a schedule requests no sizes');
});

test('retentionOf() has a reason for every backup in the target', (t) => {
  const expected = new Map([
    [backupName('c', 3 * DAY_MS), 'true newest'],
    [backupName('d', DAY_MS), 'true belongs to another cluster'],
    [backup(0, 'blog_db', 'h3'), 'false exceeds --keep'],
    [backup(1, 'blog_db', 'h3'), 'true the last backup of a copy that was given up'],
    [backup(2, 'blog_db', 'h1', dataKeyOf(RECORD)), 'true within the limits'],
    [backup(3, 'blog_db', 'h2', dataKeyOf(RECORD)), 'true newest'],
    [backup(1, 'removed', 'h2'), 'true its volume gets no new backups'],
  ]);
  const schedule: BackupJson = {
    Requests: 0,
    ...{
      Schedule: '@daily',
      TimeZone: '',
      Target: '/b',
      Endpoint: '',
      Region: '',
      KeepCount: 2,
      KeepForMs: 0,
    },
    Status: {
      Name: backupName('c', 3 * DAY_MS),
      Requests: 0,
      MadeAtMs: 0,
      Bytes: 0,
      FailedAtMs: 0,
      Error: '',
    },
  };
  const files = [...expected.keys()].map((name) => ({ name, bytes: 1000 }));
  const found = retentionOf(files, schedule, overviewOf({ all: true }).Volumes, 4 * DAY_MS);
  const texts = [...found].map(([name, { Kept, Reason }]) => [name, `${Kept} ${Reason}`]);
  t.deepEqual(Object.fromEntries(texts), Object.fromEntries(expected));
});

test('verification selects one backup of a volume that has moved', (t) => {
  const names = [
    backup(1, 'v', 'h1'),
    backup(2, 'v', 'h1', 'a'),
    backup(2, 'v', 'h2', 'b'),
    backup(3, 'v', 'h2', 'a'),
  ];
  const newest = newestBackups(
    names.flatMap((name) => parseBackupName(name) ?? []),
    4 * DAY_MS,
  );
  t.deepEqual(
    newest.map(({ name }) => name),
    names.slice(2),
  );
});
