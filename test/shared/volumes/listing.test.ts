import test from 'ava';
import type { VolumeRowJson } from '../../../shared/docker/api/volume-overview.ts';
import { RetiredCopy, VolumeLocation } from '../../../shared/gen/shoal/v1/objects.ts';
import { nameBeforeSetAside } from '../../../shared/model/volume/volume-name.ts';
import { listedVolumes, replacedCopies, replacedText } from '../../../shared/volumes/listing.ts';
import { withReplacements } from '../../../shared/volumes/replaced-copies.ts';

const ASIDE = 'data-outdated-20270101-1200';
const DB = { Service: 'db', Stack: '', NameInFile: 'data' };

function copy(Name: string, node: string, more: Partial<VolumeRowJson> = {}): VolumeRowJson {
  const Nodes = [{ ID: node, Hostname: node, Role: 'local' }];
  const state = { Health: 'healthy', Message: '', Users: [] } as const;
  return { ID: '', Name, Driver: 'local', Labels: {}, Nodes, ...state, ...more };
}
const current = (name: string, node: string, more?: Partial<VolumeRowJson>) =>
  copy(name, node, { Copy: 'current', Users: [DB], ...more });
const outdated = (name: string, node: string, more?: Partial<VolumeRowJson>) =>
  copy(name, node, { Copy: 'outdated', ...more });
const replicated = (name: string, more?: Partial<VolumeRowJson>) =>
  copy(name, 'a', { ID: name, Driver: 'replicated', ...more });
const record = (volume: string, nodeId: string) => VolumeLocation.fromPartial({ volume, nodeId });
const renamed = (source: string, name: string, isShared = false) =>
  VolumeLocation.fromPartial({
    identity: { name, retired: [RetiredCopy.fromPartial({ source, isWhole: true, isShared })] },
  });

/** Returns the replaced copies as `NAME@NODE>VOLUME`. A standalone container mounts the volumes of node `run`. */
function replaced(rows: readonly VolumeRowJson[], locations: readonly VolumeLocation[]): string {
  const reports = rows.map(({ Name: name, Nodes }) => {
    const nodeId = Nodes[0]?.ID ?? '';
    const instance = {
      createdAtMs: 0,
      ageMs: 0,
      copyId: '',
      setAsideFrom: nameBeforeSetAside(name) ?? '',
      hasStandaloneUser: nodeId === 'run',
    };
    const own = [{ name, driver: 'local', labels: {}, usedBytes: 1, problem: '', instance }];
    return { nodeId, hostname: nodeId, report: { own, mounted: [], warnings: [] } };
  });
  return replacedCopies(withReplacements(rows, locations, reports))
    .map(({ Name, Nodes, ReplacedBy }) => `${Name}@${Nodes[0]?.ID}>${ReplacedBy}`)
    .join(' ');
}

const DATA = current('data', 'a');
const ON_A = record('data', 'a');
// biome-ignore format: one row per line
const CASES: readonly [string, VolumeRowJson[], VolumeLocation[], string][] = [
  ['the source of a move', [DATA, outdated('data', 'b', { Users: [DB] })], [ON_A], 'data@b>data'],
  ['the content before a restore', [DATA, outdated(ASIDE, 'a')], [ON_A], `${ASIDE}@a>data`],
  ['a renamed original and its earlier content', [current('new', 'a'), outdated('data', 'a'), outdated(ASIDE, 'b')], [ON_A, record('new', 'a'), renamed('data', 'new')], `data@a>new ${ASIDE}@b>new`],
  ['the local copy of a converted volume', [replicated('data'), outdated(ASIDE, 'a')], [], `${ASIDE}@a>data`],
  ['a replicated volume before a restore', [replicated('data', { Health: 'degraded' }), replicated(ASIDE)], [], `${ASIDE}@a>data`],
  ['no copy with data of its own', [DATA, copy('data', 'b', { Copy: 'left behind' }), copy('data', 'c', { Copy: 'not current' }), copy(ASIDE, 'a')], [ON_A], ''],
  ['no copy that a service mounts', [DATA, outdated(ASIDE, 'a', { Users: [DB] })], [ON_A], ''],
  ['no original at which a service waits', [current('new', 'a'), outdated('data', 'a', { Users: [DB] })], [renamed('data', 'new')], ''],
  ['no copy that a standalone container mounts', [DATA, outdated('data', 'run')], [ON_A], ''],
  ['no copy while the current node is down', [current('data', 'a', { Health: 'waiting' }), outdated('data', 'b')], [ON_A], ''],
  ['no copy while the current one is damaged', [current('data', 'a', { Health: 'degraded' }), outdated(ASIDE, 'a')], [ON_A], ''],
  ['no copy while a separate copy is missing', [DATA, outdated('data', 'b')], [ON_A, record('data', 'c')], ''],
  ['no copy of a deleted volume', [outdated('data', 'b'), outdated(ASIDE, 'a')], [], ''],
  ['no copy of a volume that cannot be used', [replicated('data', { Health: 'waiting' }), outdated(ASIDE, 'a')], [], ''],
];
for (const [title, rows, locations, expected] of CASES)
  test(`the removable copies include ${title}`, (t) => t.is(replaced(rows, locations), expected));

test('the row of a volume has all copies with data, their total size, and the oldest backup', (t) => {
  const rows = [
    copy('data', 'a', { Copy: 'left behind', UsedBytes: 4, Backup: { Omitted: 'left behind' } }),
    current('data', 'b', { UsedBytes: 2, Backup: { LastAtMs: 9 } }),
    current('data', 'c', { Health: 'waiting', Message: 'it is down', Backup: { LastAtMs: 5 } }),
    outdated('data', 'd', { UsedBytes: 1024, ReplacedBy: 'data' }),
    outdated(ASIDE, 'b', { ReplacedBy: 'data' }),
  ];
  t.like(listedVolumes(rows), {
    length: 1,
    0: {
      nodes: 'b (current), c (current), a (left behind)',
      summary: { UsedBytes: 6, Message: 'on c, it is down', Users: [DB], Backup: { LastAtMs: 5 } },
    },
  });
  t.is(replacedText(replacedCopies(rows)), '2 outdated copies of volume data (at least 1KiB)');
});

test('a long list of nodes hides no copy that was left behind', (t) => {
  const rows = [...'abcdefgh'].map((node) => current('data', node));
  const [row] = listedVolumes([...rows, copy('data', 'z', { Copy: 'left behind' })]);
  t.regex(row?.nodes ?? '', /e \(current\), 3 more \(current\), z \(left behind\)$/);
});
