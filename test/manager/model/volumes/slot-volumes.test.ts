import test from 'ava';
import { slotData } from '../../../../manager/model/volumes/locations/slot-volumes.ts';
import { isScratchTarget } from '../../../../shared/model/volume/classify.ts';
import { bindVolumeName } from '../../../../shared/model/volume/derived-volumes.ts';
import { serviceFixture } from '../../../support/objects.ts';

const COMPOSE = { 'shoal.lifecycle': 'compose' };
const NAMED = { type: 'volume', source: 'media', target: '/app/media' };
const PATH = { type: 'bind', source: '/srv//media/', target: '/app/media' };
const SHIPPED = { ...NAMED, source: bindVolumeName('app', './conf') };
const options = (driverOptions: Record<string, string>) => ({
  ...NAMED,
  volume: { driverOptions },
});

type Case = Readonly<{ labels?: object; replicas?: number; perNode?: number; image?: string }>;

const CASES: readonly (readonly [string, object, Case, string | undefined])[] = [
  ['a named volume', NAMED, {}, 'media one'],
  ['a read-only volume', { ...NAMED, readOnly: true }, {}, 'media one'],
  ["a volume of one replica from Docker's client", NAMED, { labels: {}, replicas: 1 }, 'media one'],
  ["a volume of replicas from Docker's client", NAMED, { labels: {} }, 'media separate'],
  [
    'a volume with per-node',
    NAMED,
    { labels: { ...COMPOSE, 'shoal.place-copies': 'per-node' } },
    'media separate',
  ],
  ['a volume with one', NAMED, { labels: { 'shoal.place-copies': 'one' } }, 'media one'],
  ['a volume with a limit per node', NAMED, { perNode: 1 }, 'media separate'],
  [
    'a volume with ignore',
    NAMED,
    { labels: { ...COMPOSE, 'shoal.place-volume': 'ignore' } },
    undefined,
  ],
  ['a name with the slot', { ...NAMED, source: 'm-{{.Task.Slot}}' }, { labels: {} }, 'm-2 one'],
  ['a name with the task', { ...NAMED, source: 'm-{{.Task.ID}}' }, {}, undefined],
  ['a shipped bind', SHIPPED, {}, `${SHIPPED.source} once-written`],
  ['a cache', { ...NAMED, target: '/var/cache/app' }, {}, 'media separate scratch'],
  [
    'the journal of a database',
    { ...NAMED, target: '/var/opt/mssql/log' },
    { image: 'postgres:17', replicas: 1 },
    'media one',
  ],
  ['a host path', PATH, {}, '/srv/media one'],
  [
    'a volume that binds a host path',
    options({ type: 'none', o: 'bind', device: '/srv/media' }),
    {},
    '/srv/media one',
  ],
  ['a read-only host path', { ...PATH, readOnly: true }, {}, undefined],
  ['a host path for logs', { ...PATH, target: '/var/log/nginx' }, {}, undefined],
  ['a path of the system', { ...PATH, source: '/etc/localtime' }, {}, undefined],
  ['a volume on a file server', options({ type: 'nfs', device: ':/export' }), {}, undefined],
];

for (const [
  title,
  mount,
  { labels = COMPOSE, replicas = 2, perNode = 0, image = 'web:1' },
  expected,
] of CASES) {
  test(`slotData() returns ${expected ?? 'nothing'} for ${title}`, (t) => {
    const task = {
      container: { image, mounts: [mount] },
      placement: { maxReplicasPerNode: perNode },
    };
    const mode = { $case: 'replicated', value: { replicas } } as const;
    const service = serviceFixture({ spec: { labels: { ...labels }, mode, task } });
    t.deepEqual(
      slotData(service, service.spec?.task, 2).map(
        (one) => `${one.name} ${one.sharing}${one.isScratch ? ' scratch' : ''}`,
      ),
      expected ? [expected] : [],
    );
  });
}

test('isScratchTarget() accepts only directories for temporary files, packages, caches, logs and sockets', (t) => {
  const scratch = [
    '/tmp/',
    '/run/php',
    '/app/node_modules',
    '/var/log/nginx',
    '/app/tmp',
    '/root/.cache',
    '/x/app.sock',
  ];
  const data = [
    '/data',
    '/tmp/kafka-logs',
    '/app/uploads/tmp',
    '/app/logs/archive',
    '/var/lib/app',
    '/catalog',
  ];
  t.deepEqual(
    [...scratch, ...data].filter((one) => isScratchTarget(one)),
    scratch,
  );
  t.deepEqual(
    scratch.filter((one) => !isScratchTarget(one, true)),
    ['/var/log/nginx', '/app/tmp', '/root/.cache'],
  );
});
