import { Readable } from 'node:stream';
import test from 'ava';
import { BackupFileError } from '../../../../shared/backups/format.ts';
import { sealBackup } from '../../../../shared/backups/io/sealed-backup.ts';
import { openVolumeBackup } from '../../../../shared/backups/io/volume-backup.ts';
import type { VolumeHealth } from '../../../../shared/docker/api/volume-overview.ts';
import {
  CopyStart,
  CopyState,
  NodeState,
  Volume,
  VolumeClaim,
  VolumeLocation,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import { EVENT_SINK_LABEL } from '../../../../shared/labels/names.ts';
import { volumeHealth } from '../../../../shared/volumes/health.ts';
import { collectReports } from '../../../../shared/volumes/node-report.ts';
import { volumeOverview } from '../../../../shared/volumes/overview.ts';
import { volumeTexts } from '../../../../shared/volumes/row-text.ts';
import { useCheapBackupKeys } from '../../../support/cheap-backup-keys.ts';
import { clusterFixture, configFixture, nodeFixture } from '../../../support/objects.ts';
import { trackProblems } from '../../../support/problems.ts';
import { storeFixture } from '../../../support/store.ts';

useCheapBackupKeys();

const never = new AbortController().signal;
const node = (id: string, state: NodeState = NodeState.READY) =>
  nodeFixture({ id, description: { hostname: id }, status: { state } });
const VOLUME = Volume.fromPartial({ id: 'v', spec: { name: 'data' }, info: {} });
const CLAIM = VolumeClaim.fromPartial({ id: 'v/a', volumeId: 'v', nodeId: 'a' });
const usage = (UsedBytes: number) => ({
  status: 200,
  chunks: Readable.from([
    JSON.stringify({
      Mounted: ['v', 'hidden'].map((ID) => ({ ID, UsedBytes, FreeBytes: 100 - UsedBytes })),
    }),
  ]),
});

test('the health of a replicated volume follows its current copies', (t) => {
  const cases = [
    [{}, '', 'healthy'],
    [{}, 'b', 'degraded'],
    [{}, 'a', 'waiting'],
    [{ current: ['a'] }, '', 'degraded'],
    [{ current: ['b'], primary: '' }, 'b', 'waiting'],
    [{ unverified: true }, '', 'waiting'],
    [{ formatted: false }, '', 'creating'],
  ] satisfies [object, string, VolumeHealth][];
  for (const [change, down, health] of cases) {
    const replication = {
      formatted: true,
      copies: ['a', 'b'],
      current: ['a', 'b'],
      primary: 'a',
      ...change,
    };
    const nodeOf = (id: string) => node(id, id === down ? NodeState.DOWN : NodeState.READY);
    t.is(volumeHealth(Volume.fromPartial({ replication }), [], nodeOf).health, health);
  }
});

test('the overview names down and older nodes, and omits volumes outside the scope', async (t) => {
  const { clock } = await storeFixture({});
  const nodes = [node('a'), node('old'), node('off', NodeState.DOWN)];
  const reports = await collectReports(
    {
      clock,
      get: async ({ nodeId }) =>
        nodeId === 'a' ? usage(95) : { status: 404, chunks: Readable.from([]) },
    },
    nodes,
    'sizes',
    never,
  );
  const overview = volumeOverview({ volumes: [VOLUME], claims: [CLAIM], nodes }, reports);
  t.deepEqual(
    overview.Volumes.map(({ ID }) => ID),
    ['v'],
  );
  t.regex(overview.Warnings.join(), /node old: .*older version.*node off: .*is down/);
});

test('the CLI and the dashboard show the usage that a node reports for a CSI volume', (t) => {
  const objects = { volumes: [VOLUME], claims: [CLAIM], nodes: [node('a')] };
  const mounted = [{ id: 'v', name: 'data', sizeBytes: 1000, usedBytes: 920, freeBytes: 80 }];
  const report = { own: [], mounted, warnings: [] };
  const { Volumes } = volumeOverview(objects, [{ nodeId: 'a', hostname: 'a', report }]);
  t.deepEqual(Volumes.map(volumeTexts), [
    { size: '1000B', used: '920B (92%)', nodes: 'a', health: 'nearly full' },
  ]);
});

test('the overview distinguishes the current copy of a local volume from the other copies', (t) => {
  const report = (nodeId: string, isOutdated = false) => {
    const own = [
      { name: 'data', driver: 'local', labels: {}, usedBytes: 1, problem: '', isOutdated },
    ];
    return { nodeId, hostname: nodeId, report: { own, mounted: [], warnings: [] } };
  };
  const down = { nodeId: 'e', hostname: 'e', problem: 'the node is down' };
  const reports = [report('a'), report('b', true), report('c'), report('d'), down];
  const listed = (...records: Partial<VolumeLocation>[]) =>
    volumeOverview(
      { volumes: [], claims: [], nodes: [] },
      reports,
      records.map((one) => VolumeLocation.fromPartial({ volume: 'data', ...one })),
    )
      .Volumes.map((row) => volumeTexts(row).nodes)
      .join(', ');
  t.is(listed(), 'a, b (outdated), c, d');
  t.is(
    listed({ nodeId: 'a' }, { nodeId: 'c', state: CopyState.LEFT }),
    'a (current), b (outdated), c (left behind), d (not current)',
  );
  t.regex(listed({ nodeId: 'e', nodeName: 'e' }), /^a \(not current\).*e \(current\)$/);
  t.regex(listed({ nodeId: 'e', nodeName: 'e', state: CopyState.LEFT }), /e \(left behind\)$/);
  t.regex(listed({ nodeId: 'b', start: CopyStart.ADOPT }), /b \(current\)/);
  t.regex(listed({ nodeId: 'b', start: CopyStart.KEEP }), /b \(outdated\)/);
});

test('the alert for a nearly full volume needs two samples, and ends below 85%', async (t) => {
  const data = Buffer.from('{"type":"redis","url":"redis:6379"}');
  const config = [
    configFixture({ spec: { name: 'sink', labels: { [EVENT_SINK_LABEL]: '' }, data } }),
  ];
  const fixture = await storeFixture({
    cluster: [clusterFixture()],
    config,
    node: [node('a')],
    volume: [VOLUME],
    claim: [CLAIM],
  });
  const samples = [95, 50, 95, 96, 87, 80];
  const seen: number[] = [];
  const stop = new AbortController();
  const getFromNode = async () => {
    seen.push(fixture.store.count('alert'));
    return usage(samples.shift() ?? 0);
  };
  const running = trackProblems({ ...fixture, getFromNode }, stop.signal);
  for (let step = 0; step < 1000 && seen.length < 7; step++) await fixture.clock.advance(1_000);
  stop.abort();
  await running;
  t.deepEqual(seen, [0, 0, 0, 0, 1, 1, 0]);
});

test('a truncated or modified volume backup never yields its last chunk', async (t) => {
  const header = {
    clusterId: 'c',
    createdAt: '',
    index: 0,
    objects: 0,
    volume: { name: 'v', consistency: 'pause' },
  };
  const messages = Readable.from(['{}', 'one', 'last'].map((text) => Buffer.from(text)));
  const parts = await Array.fromAsync(sealBackup('key', messages, header), ({ bytes }) => bytes);
  const file = Buffer.concat(parts);
  const read = async (bytes: Buffer, into: string[]) => {
    const { archive } = await openVolumeBackup(
      Readable.from([bytes])[Symbol.asyncIterator](),
      'key',
    );
    for await (const chunk of archive) into.push(String(chunk));
    return into;
  };
  t.deepEqual(await read(file, []), ['one', 'last']);
  const modified = Buffer.from(file).fill('x', file.length - 40, file.length - 35);
  for (const bytes of [
    file.subarray(0, 20),
    Buffer.concat(parts.slice(0, -2)),
    file.subarray(0, -1),
    modified,
  ]) {
    const chunks: string[] = [];
    await t.throwsAsync(read(bytes, chunks), { instanceOf: BackupFileError });
    t.false(chunks.includes('last'));
  }
});

test('the overview shows why a move waits, on the current copy only', (t) => {
  const own = [
    { name: 'data', driver: 'local', labels: {}, usedBytes: 1, problem: '', isOutdated: false },
  ];
  const reports = ['a', 'b'].map((nodeId) => ({
    nodeId,
    hostname: nodeId,
    report: { own, mounted: [], warnings: [] },
  }));
  const move = { problem: 'h2 is being rebooted' };
  const { Volumes } = volumeOverview({ volumes: [], claims: [], nodes: [] }, reports, [
    VolumeLocation.fromPartial({ volume: 'data', nodeId: 'a', move }),
  ]);
  t.deepEqual(
    Volumes.map(({ Message }) => Message),
    ['cannot move yet: h2 is being rebooted', ''],
  );
});
