// Tests the texts about usage, backups and drains, which must not present missing data as complete.

import test from 'ava';
import type { TaskRow } from '../../shared/dashboard/tasks.ts';
import type { BackupJson } from '../../shared/docker/api/backup.ts';
import type { VolumeLocationJson } from '../../shared/docker/api/volume-location.ts';
import type { VolumeRowJson } from '../../shared/docker/api/volume-overview.ts';
import { addressesOf } from '../../web/addresses.ts';
import { backupRows, resultOf } from '../../web/backups.ts';
import { remainingOn } from '../../web/drain.ts';
import type { Cluster } from '../../web/model.ts';
import { usageTexts } from '../../web/usage.ts';

test('usageTexts() marks a sum that lacks tasks, and shows no figure without a measurement', (t) => {
  const usage = { ServiceID: 'a', Tasks: 2, CPU: 0, MemoryBytes: 2048, Warnings: [] };
  t.deepEqual(usageTexts(usage, 2), { cpu: '0.00', memory: '2 KiB', note: '' });
  t.deepEqual(usageTexts({ ...usage, Warnings: ['h3: timed out'] }, 3), {
    cpu: '≥ 0.00',
    memory: '≥ 2 KiB',
    note: 'Measured 2 of 3 tasks. h3: timed out',
  });
  t.like(usageTexts({ ServiceID: 'a', Tasks: 0, Warnings: [] }, 1), { cpu: '–', memory: '–' });
  t.like(usageTexts(undefined, 1), { cpu: '–', memory: '–' });
});

test("addressesOf() uses the proxies' port, and has no link for a wildcard", (t) => {
  t.deepEqual(addressesOf(['a.test', '*.b.test'], '/v1', 8443), [
    { text: 'a.test/v1', url: 'https://a.test:8443/v1' },
    { text: '*.b.test/v1', url: undefined },
  ]);
});

test('resultOf() waits for the run of its own request', (t) => {
  const status = (Requests: number, message = '') =>
    ({
      Target: '/mnt',
      Status: { Requests, Error: message, Bytes: 1024, Volumes: { Stored: 1 } },
    }) as BackupJson;
  t.is(resultOf(status(1), 2), undefined);
  t.is(resultOf(status(1, 'an earlier failure'), 2), undefined);
  t.deepEqual(resultOf(status(2), 2), {
    isFailure: false,
    text: 'Backed up the cluster state (1 KiB) and 1 volume to /mnt.',
  });
  t.deepEqual(resultOf(status(2, 'full'), 2), { isFailure: true, text: 'The backup failed: full' });
  t.like(resultOf({ ...status(2), Target: '' }, 2), { isFailure: true });
});

test('backupRows() shows a volume as protected only if it has a backup and the last run succeeded', (t) => {
  const volume = (Name: string, Backup?: VolumeRowJson['Backup']): VolumeRowJson => ({
    ...{ ID: Name, Name, Driver: 'local', Labels: {}, Nodes: [], Health: 'healthy', Message: '' },
    ...(Backup && { Backup }),
  });
  const overview = {
    NodeID: '',
    Warnings: [],
    Volumes: [
      volume('a', { LastAtMs: 1 }),
      volume('b', {}),
      volume('c', { LastAtMs: 1, Omitted: 'excluded' }),
      volume('d'),
    ],
    HostPaths: [{ Service: 'web', Stack: '', NameInFile: '/srv' }],
  };
  t.deepEqual(
    backupRows(overview, true).map(({ name, level, state }) => `${name} ${level} ${state}`),
    [
      'a ok in the schedule',
      'b busy in the schedule',
      'c off left out: excluded',
      'd off unknown',
      '/srv off left out: a host path',
    ],
  );
  t.is(backupRows(overview, false)[0]?.level, 'busy');
});

test('remainingOn() lists what cannot move first, and omits the tasks that have exited', (t) => {
  const task = (serviceId: string, state: string, isWanted: boolean) =>
    ({ id: serviceId, serviceId, slot: 1, state, isWanted }) as TaskRow;
  const cluster = {
    services: [{ id: 'db', moveProblem: 'no node has the image' }],
    operations: [{ Kind: 'volume-move', Object: { ID: 'v' }, Progress: 'copied 1 B' }],
    nameOf: (id: string) => id,
  } as unknown as Cluster;
  const tasks = [
    task('old', 'shutdown', false),
    task('web', 'running', false),
    task('db', 'running', true),
  ];
  const locations = [
    { ID: 'v', Volume: 'data', Move: { Problem: '' } },
    { ID: 'w', Volume: 'stays' },
  ] as VolumeLocationJson[];
  t.deepEqual(
    remainingOn(tasks, locations, cluster).map(({ name, state }) => `${name}: ${state}`),
    ['db.1: cannot move yet: no node has the image', 'volume data: copied 1 B', 'web.1: stopping'],
  );
});
