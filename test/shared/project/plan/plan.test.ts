import test from 'ava';
import type { ServiceSpecJson } from '../../../../shared/docker/api/service-spec.ts';
import { IMAGE_VOLUME_LABEL } from '../../../../shared/labels/names.ts';
import { type CopyTrial, withTriedCopies } from '../../../../shared/project/plan/carries.ts';
import type { Facts, Transition } from '../../../../shared/project/plan/facts.ts';
import { classOf, type FindingCode } from '../../../../shared/project/plan/findings.ts';
import { viewOfJson } from '../../../../shared/project/plan/json-view.ts';
import {
  mayBeDestructive,
  planChanges,
  servicesWithNewVolumes,
  storageInQuestion,
} from '../../../../shared/project/plan/plan.ts';
import { rotatedSecrets, rotationLabels } from '../../../../shared/project/plan/rotated-secrets.ts';
import { planLines, refusalText } from '../../../../shared/project/plan/text.ts';
import { stackOf } from '../../../support/compose.ts';

type Services = Readonly<Record<string, object>>;

const NFS = { driver_opts: { type: 'nfs', o: 'addr=10.0.0.1', device: ':/export' } };
const VOLUMES = {
  a: {},
  b: {},
  alias: { name: 'shop_a' },
  renamed: { name: 'other' },
  slots: { name: 'data-{{.Task.Slot}}' },
  first: { name: 'data-1' },
  scratch: { name: 'scratch-{{.Task.ID}}' },
  shared: { 'x-shared': true, 'x-copies': 'per-node' },
  one: { name: 'shop_a', 'x-copies': 'one' },
  spread: { name: 'shop_a', 'x-copies': 'per-node' },
  nfs: NFS,
  nfs2: NFS,
  remote: { ...NFS, name: 'shop_a' },
  bound: { driver_opts: { type: 'none', o: 'bind', device: '/srv/a' } },
  image: {
    name: 'shop_anon-db-data-0a1b2c3d-{{.Task.Slot}}',
    labels: { [IMAGE_VOLUME_LABEL]: 'true' },
  },
  image2: {
    name: 'shop_anon-pg-data-1a1b2c3d-{{.Task.Slot}}',
    labels: { [IMAGE_VOLUME_LABEL]: 'true' },
  },
};
const [OLD_KEY, NEW_KEY] = ['shop_key.0123456789', 'shop_key.abcdefabcd'];
const SECRETS = { old: { external: true, name: OLD_KEY }, new: { external: true, name: NEW_KEY } };

function specsOf(services: Services): readonly ServiceSpecJson[] {
  const all = Object.entries(services).map(([key, one]) => [key, { image: 'db:1', ...one }]);
  if (all.length === 0) return [];
  return stackOf({ services: Object.fromEntries(all), volumes: VOLUMES, secrets: SECRETS })
    .services;
}

const viewsOf = (services: Services) => specsOf(services).map((spec) => viewOfJson(spec));
const transitionOf = (before: Services, after: Services): Transition => ({
  before: viewsOf(before),
  after: viewsOf(after),
});
const textOf = (before: Services, after: Services, facts?: Facts) =>
  planLines({ cluster: 'prod' }, planChanges(transitionOf(before, after), facts)).join('\n');

const db = (volumes: readonly unknown[], more: object = {}) => ({ db: { volumes, ...more } });
const replicas = (count: number) => ({ deploy: { replicas: count } });
const placed = (constraint: string, count = 1) => ({
  deploy: { replicas: count, placement: { constraints: [constraint] } },
});
const AUTOSCALED_TO_FOUR = { 'x-autoscale': { min: 0, max: 4, cpu: '70%' } };
const GROUPED = { deploy: { labels: { 'shoal.place-group': 'db' } } };
const PREFER = { labels: { 'shoal.place-volume': 'prefer' } };
const SEVERAL_COPIES: Facts = {
  volumeCopies: ['h1', 'h2'].map((node) => ({
    service: 'shop_db',
    volume: 'shop_a',
    nodeId: node,
    nodeName: node,
  })),
};
const EXCLUDED_PATH: Facts = {
  volumeCopies: [
    { service: 'shop_db', volume: '/srv/a', nodeId: 'h1', nodeName: 'h1', isExcluded: true },
  ],
};
const reserving = (count: number) => ({
  deploy: { replicas: count, resources: { reservations: { cpus: '1' } } },
});
const TWO_CPUS: Facts = { capacities: [{ nanoCpus: 2e9, memoryBytes: 2 ** 30 }] };
const ONE_PER_NODE = { deploy: { replicas: 2, placement: { max_replicas_per_node: 1 } } };
const GLOBAL = { deploy: { mode: 'global' } };
const subpath = (path: string) => ({
  type: 'volume',
  source: 'a',
  target: '/data',
  volume: { subpath: path },
});
const web = (settings: object) => ({ web: settings });
const route = (host: string) => ({ 'x-http': { host, port: 80 } });
const storage = (name: string, state: 'unwritten' | 'missing'): Facts => ({
  storage: new Map([[name, state]]),
});
const declaring = (...paths: string[]): Facts => ({ imageVolumes: new Map([['shop_db', paths]]) });
const earlier = (services: Services, release?: number): Facts => ({
  earlierSpecs: viewsOf(services).map((spec) => ({
    spec,
    ...(release && { changedBy: { release, user: 'ann' } }),
  })),
});
const former = (...volumes: string[]): Facts => ({
  formerVolumes: volumes.map((volume) => ({ service: 'shop_db', volume })),
});
const DATA = db(['a:/data']);
const mode = (value: string) => web({ environment: { MODE: value } });
const envFiles = (before: string[] | undefined, after: string[]): Facts => ({
  envFiles: { before, after },
});

/** `expected` has the codes that are not ordinary. `named` must occur in their lines. */
type Case = readonly [
  title: string,
  before: Services,
  after: Services,
  expected: readonly FindingCode[],
  named?: RegExp | undefined,
  facts?: Facts,
];

const DESTRUCTIVE: readonly Case[] = [
  [
    'one copy instead of several',
    db(['a:/data'], replicas(2)),
    db(['one:/data'], replicas(2)),
    ['copy-replaced'],
    /its replicas run on one node .* another on h2, and the copies are not merged/,
    SEVERAL_COPIES,
  ],
  [
    'a renamed service with fewer replicas than copies',
    db(['a:/data'], replicas(2)),
    { store: { volumes: ['a:/data'] } },
    ['copy-replaced', 'copies-left'],
    /shop_store, which replaces it, does not use every copy of volume shop_a/,
    SEVERAL_COPIES,
  ],
  [
    'a constraint that excludes the node of a host path',
    db(['/srv/a:/data']),
    db(['/srv/a:/data'], placed('node.hostname==h2')),
    ['host-path-left'],
    /host path \/srv\/a stays on h1/,
    EXCLUDED_PATH,
  ],
  [
    'a renamed service that cannot run beside its host path',
    db(['/srv/a:/data']),
    { pg: { volumes: ['/srv/a:/data'], ...placed('node.hostname==h2') } },
    ['host-path-left'],
    /shop_pg loses its data/,
    EXCLUDED_PATH,
  ],
  [
    'a volume of several replicas that leaves a VOLUME of the next image',
    db(['spread:/data'], replicas(3)),
    db(['spread:/other'], replicas(3)),
    ['data-replaced'],
    /loses its data at \/data, because an anonymous volume/,
    { nextImageVolumes: new Map([['shop_db', ['/data/']]]) },
  ],
  [
    'a renamed volume key',
    DATA,
    db(['b:/data']),
    ['data-replaced'],
    /shop_b replaces volume shop_a/,
  ],
  ['another volume name', DATA, db(['renamed:/data/']), ['data-replaced']],
  [
    'a bind that becomes a volume',
    db(['/srv/a:/data']),
    DATA,
    ['data-replaced'],
    /host path \/srv\/a/,
  ],
  ['a volume that becomes a bind', DATA, db(['/srv/a:/data']), ['data-replaced']],
  ['another bind source', db(['/srv/a:/data']), db(['/srv/b:/data']), ['data-replaced']],
  ['another volume that is read-only', DATA, db(['b:/data:ro']), ['data-replaced']],
  ['a tmpfs instead of a volume', DATA, db([], { tmpfs: '/data' }), ['data-replaced'], /a tmpfs/],
  ['an anonymous volume instead of a named one', DATA, db(['/data']), ['data-replaced']],
  ['a volume for each task', DATA, db(['scratch:/data']), ['data-replaced']],
  ["the image's volume instead of a named one", DATA, db(['image:/data']), ['data-replaced']],
  [
    'the same image without the volume for its VOLUME',
    db(['image:/data']),
    db([]),
    ['data-replaced'],
    /an anonymous volume replaces/,
  ],
  ['a subpath', DATA, db([subpath('x')]), ['data-replaced'], /subpath x/],
  [
    'a volume below a mount',
    DATA,
    db(['a:/data', 'b:/data/files']),
    ['data-replaced'],
    /at \/data\/files/,
  ],
  ['a tmpfs below a mount', DATA, db(['a:/data'], { tmpfs: '/data/files' }), ['data-replaced']],
  [
    'another volume around the path',
    db(['a:/data/db']),
    db(['b:/data']),
    ['data-replaced', 'path-covered'],
  ],
  [
    'swapped volumes',
    db(['a:/x', 'b:/y']),
    db(['b:/x', 'a:/y']),
    ['data-replaced', 'data-replaced'],
  ],
  ['a volume for each slot', DATA, db(['slots:/data']), ['data-replaced'], /data-1/],
  [
    'one volume for all slots',
    db(['slots:/data'], replicas(2)),
    db(['first:/data'], replicas(2)),
    ['data-replaced'],
    /replaces volume data-2/,
  ],
  [
    'a global mode for the volume of a slot',
    db(['slots:/data']),
    db(['slots:/data'], GLOBAL),
    ['data-replaced'],
  ],
  [
    'a renamed volume of a stopped service',
    db(['a:/data'], replicas(0)),
    db(['b:/data'], replicas(0)),
    ['data-replaced'],
  ],
  ['a volume instead of an anonymous one', db(['/data']), DATA, ['data-deleted']],
  [
    'a volume for the VOLUME of a database that had none',
    db([], { image: 'redis:7' }),
    db(['image:/data'], { image: 'redis:7' }),
    ['data-deleted'],
    undefined,
    declaring('/data/'),
  ],
  [
    'a rotated secret',
    web({ secrets: ['new'] }),
    web({ secrets: ['old'] }),
    ['secret-returns'],
    /secret shop_key /,
    { rotatedSecrets: new Set([OLD_KEY]) },
  ],
  [
    'a renamed service',
    db(['image:/data']),
    { pg: { volumes: ['image2:/data'] } },
    ['service-renamed', 'data-left'],
    /data of shop_db in volume shop_anon-db-data-0a1b2c3d-1/,
  ],
  [
    'a renamed service without --prune',
    db(['image:/data']),
    { ...db(['image:/data']), pg: { volumes: ['image2:/data'] } },
    ['service-renamed'],
    undefined,
    { leftOver: ['shop_db'] },
  ],
];

const SURPRISING: readonly Case[] = [
  [
    'a removed service that returns with another volume',
    {},
    db(['b:/data']),
    ['data-not-remounted'],
    /shop_db .* volume shop_a before/,
    former('shop_a'),
  ],
  [
    'a removed service that returns without a volume',
    {},
    db([]),
    ['data-not-remounted'],
    undefined,
    former('shop_a'),
  ],
  [
    'a writable file inside a volume',
    DATA,
    db(['a:/data', '/srv/app.conf:/data/app.conf']),
    ['path-covered'],
  ],
  [
    'a read-only volume inside a volume',
    DATA,
    db(['a:/data', 'b:/data/files:ro']),
    ['path-covered'],
  ],
  ['an unmounted volume', DATA, db([]), ['data-unmounted'], /volume shop_a at \/data/],
  ['an unmounted inner volume', db(['a:/data', 'b:/data/x']), DATA, ['data-unmounted'], /shop_b/],
  [
    'another target',
    DATA,
    db(['a:/var/data']),
    ['data-unmounted'],
    /at \/var\/data instead of \/data/,
  ],
  ['a target further up', db(['a:/data/db']), DATA, ['data-unmounted']],
  ['a pruned service', { ...DATA, ...web({}) }, web({}), ['data-left'], /shop_a/],
  [
    'a renamed service whose replicas have their own copies',
    db(['spread:/data'], replicas(2)),
    { pg: { volumes: ['spread:/data'], ...replicas(2) } },
    ['copies-left'],
    /shop_db is removed. Each node has its own copy of volume shop_a/,
  ],
  [
    'a pruned service whose volume remains with the replicas of another',
    { ...DATA, ...web({ volumes: ['spread:/data'], ...replicas(2) }) },
    web({ volumes: ['spread:/data'], ...replicas(2) }),
    ['copies-left'],
  ],
  [
    'another image and more writers for data that is carried over',
    DATA,
    db(['b:/data'], { image: 'db:2', ...replicas(2) }),
    ['image-with-data'],
    /the data in volume shop_b/,
    { keepsData: true },
  ],
  [
    'another image for written data that the service did not mount',
    db([]),
    db(['b:/data'], { image: 'db:2' }),
    ['path-covered', 'image-with-data'],
    /the data in volume shop_b/,
    { storage: new Map([['shop_b', 'written']]) },
  ],
  [
    'a pruned anonymous volume',
    { ...db(['/data']), ...web({}) },
    web({}),
    ['anonymous-volume-dropped'],
  ],
  ["a volume over the container's files", db([]), DATA, ['path-covered'], /shoal cp/],
  [
    "a volume instead of the replicas' anonymous ones",
    db(['/data'], replicas(2)),
    db(['a:/data'], replicas(2)),
    ['path-covered'],
  ],
  ['a volume for the VOLUME of an unknown image', db([]), db(['image:/data']), ['path-covered']],
  ['other options of a volume', DATA, db(['remote:/data']), ['driver-ignored']],
  [
    'a constraint for a host path that does not tie its task',
    db(['/srv/a:/data'], { deploy: PREFER }),
    db(['/srv/a:/data'], { deploy: { ...PREFER, ...placed('node.hostname==h2').deploy } }),
    ['data-stays-behind'],
  ],
  [
    'a constraint for the copies of several nodes',
    db(['spread:/data'], replicas(2)),
    db(['spread:/data'], placed('node.role==worker', 2)),
    ['data-stays-behind'],
  ],
  [
    'fewer replicas',
    web(replicas(3)),
    web(replicas(2)),
    ['fewer-replicas'],
    /from 3 to 2 replicas$/,
  ],
  [
    'fewer replicas with a copy on each node',
    db(['spread:/data'], replicas(3)),
    db(['spread:/data']),
    ['fewer-replicas'],
    /own copy of volume shop_a/,
  ],
  [
    'fewer replicas with one copy',
    db(['a:/data'], replicas(3)),
    DATA,
    ['fewer-replicas'],
    /1 replica$/,
  ],
  [
    'fewer replicas that were deployed with several copies',
    db(['a:/data'], replicas(3)),
    DATA,
    ['fewer-replicas'],
    /own copy of volume shop_a/,
    SEVERAL_COPIES,
  ],
  [
    'a renamed service that was deployed with several copies',
    db(['a:/data'], replicas(2)),
    { pg: { volumes: ['a:/data'], ...replicas(2) } },
    ['copies-left'],
    undefined,
    SEVERAL_COPIES,
  ],
  [
    'fewer slots',
    db(['slots:/data'], replicas(3)),
    db(['slots:/data']),
    ['fewer-replicas'],
    /in volume data-2, volume data-3 is kept/,
  ],
  ['no replicas', DATA, db(['a:/data'], replicas(0)), ['fewer-replicas'], /shop_a is kept/],
  [
    'one replica instead of a global mode',
    db(['a:/data'], GLOBAL),
    DATA,
    ['fewer-replicas'],
    /shop_a/,
  ],
  [
    'a second replica that must run on another node',
    DATA,
    db(['a:/data'], { deploy: { replicas: 2, placement: { max_replicas_per_node: 1 } } }),
    ['empty-replicas'],
    /without the data in volume shop_a.*shoal.place-copies=one/,
  ],
  [
    'a limit per node for replicas that share a copy',
    db(['a:/data'], replicas(2)),
    db(['a:/data'], ONE_PER_NODE),
    ['replicas-stay'],
    /above max_replicas_per_node wait.*also set "x-copies: per-node"/,
  ],
  [
    'x-copies: per-node for replicas that share a copy',
    db(['a:/data'], replicas(2)),
    db(['spread:/data'], replicas(2)),
    ['replicas-stay'],
    /only added replicas.*also set "max_replicas_per_node: 1"/,
  ],
  ['a global mode with data', DATA, db(['a:/data'], GLOBAL), ['empty-replicas']],
  [
    'replicas with one copy and a port in host mode',
    {},
    db(['a:/data'], { ...replicas(2), ports: [{ target: 80, published: 80, mode: 'host' }] }),
    ['replicas-cannot-fit'],
    /volume shop_a, where only one of them can publish/,
  ],
  [
    'replicas with one copy and anti-affinity',
    DATA,
    db(['a:/data'], { deploy: { replicas: 2, labels: { 'shoal.place-apart': 'db' } } }),
    ['replicas-cannot-fit'],
  ],
  [
    'one more replica than the node of the copy can hold',
    db(['a:/data'], reserving(2)),
    db(['a:/data'], reserving(3)),
    ['replicas-cannot-fit'],
    /capacity/,
    TWO_CPUS,
  ],
  [
    'a second service with the data',
    DATA,
    { ...DATA, ...web({ volumes: ['a:/x'] }) },
    ['second-writer'],
    /shop_db also writes/,
  ],
  [
    'a second service with the data of a renamed one',
    { ...DATA, ...web({}) },
    { pg: { volumes: ['a:/data'] }, ...web({ volumes: ['a:/x'] }) },
    ['path-covered', 'second-writer'],
    /shop_web starts to write to volume shop_a, which shop_pg also writes/,
  ],
  [
    'another image with data',
    DATA,
    db(['a:/data'], { image: 'db:2' }),
    ['image-with-data'],
    /db:1 to db:2/,
  ],
  [
    'a moved tag with data',
    db(['a:/data'], { image: `db:latest@sha256:${'a'.repeat(64)}` }),
    db(['a:/data'], { image: `db:latest@sha256:${'b'.repeat(64)}` }),
    ['image-with-data'],
  ],
  ['a new port', web({}), web({ ports: ['5432:5432'] }), ['port-published'], /5432:5432\/tcp/],
  ['the port of a new stack', {}, web({ ports: ['3306'] }), ['port-published']],
  [
    'a loopback port that becomes public',
    web({ ports: ['127.0.0.1:80:80'] }),
    web({ ports: ['80:80'] }),
    ['port-published'],
  ],
  [
    'a dropped host name',
    web(route('a.example.com')),
    web(route('b.example.com')),
    ['host-dropped'],
    /a\.example\.com/,
  ],
  ['a pruned host name', { ...DATA, ...web(route('a.example.com')) }, DATA, ['host-dropped']],
  ['an emptied variable', mode('live'), mode(''), ['variable-emptied'], /MODE/],
  [
    'an overwritten manual change',
    mode('manual'),
    mode('new'),
    ['change-overwritten'],
    /variable MODE$/,
    earlier(mode('old')),
  ],
  [
    "a reverted change of another's release",
    mode('theirs'),
    mode('old'),
    ['change-overwritten'],
    /release 7 by ann/,
    earlier(mode('old'), 7),
  ],
  [
    'the env file of another environment',
    mode('a'),
    mode('b'),
    ['other-env-files'],
    /\.env\.staging, but .* used \.env\./,
    envFiles(['.env'], ['.env.staging']),
  ],
  [
    'a missing env file',
    mode('a'),
    web({}),
    ['other-env-files'],
    /no env file/,
    envFiles(['.env'], []),
  ],
  [
    'an env file after a release that has recorded none',
    mode('a'),
    mode('b'),
    ['other-env-files'],
    undefined,
    envFiles(undefined, ['.env.staging']),
  ],
];

const ORDINARY: readonly Case[] = [
  [
    'a renamed service whose replicas share one copy',
    db(['one:/data'], replicas(2)),
    { pg: { volumes: ['one:/data'], ...replicas(2) } },
    [],
  ],
  ['a second replica beside one copy', DATA, db(['one:/data'], replicas(2)), []],
  ['a second replica with its own copy on purpose', DATA, db(['spread:/data'], replicas(2)), []],
  [
    'a third replica with its own copy',
    db(['spread:/data'], replicas(2)),
    db(['spread:/data'], replicas(3)),
    [],
  ],
  ['a second replica with data', DATA, db(['a:/data'], replicas(2)), []],
  [
    'replicas whose reservations fit a node',
    DATA,
    db(['a:/data'], reserving(2)),
    [],
    undefined,
    TWO_CPUS,
  ],
  [
    'a renamed service with a second replica',
    db(['/srv/a:/data']),
    { store: { volumes: ['/srv/a:/data'], ...replicas(2) } },
    [],
  ],
  [
    'both settings that spread replicas',
    db(['a:/data'], replicas(2)),
    db(['spread:/data'], ONE_PER_NODE),
    [],
  ],
  [
    'a limit per node for replicas that have several copies',
    db(['a:/data'], replicas(2)),
    db(['a:/data'], ONE_PER_NODE),
    [],
    undefined,
    SEVERAL_COPIES,
  ],
  [
    'x-copies: one for replicas that have one copy with data',
    db(['a:/data'], replicas(2)),
    db(['one:/data'], replicas(2)),
    [],
    undefined,
    { volumeCopies: SEVERAL_COPIES.volumeCopies?.slice(0, 1) ?? [] },
  ],
  [
    'a constraint that allows the node of a host path',
    db(['/srv/a:/data']),
    db(['/srv/a:/data'], placed('node.hostname==h1')),
    [],
  ],
  [
    'a volume for the VOLUME of a service that has never started',
    db([]),
    db(['image:/data']),
    [],
    undefined,
    { ...declaring('/data'), stopped: ['shop_db'] },
  ],
  ['a renamed key that keeps its name', db(['a:/data', 'b:/x:ro']), db(['alias:/data']), []],
  ['another read-only volume', db(['a:/data:ro']), db(['b:/data:ro']), []],
  ['a volume that becomes read-only', DATA, db(['a:/data:ro']), []],
  [
    'a read-only file inside a volume',
    DATA,
    db(['a:/data', '/etc/app.conf:/data/app.conf:ro']),
    [],
  ],
  ['another socket', db(['/run/a.sock:/s']), db(['/run/b.sock:/s']), []],
  [
    'a volume that was never created',
    DATA,
    db(['b:/data']),
    [],
    undefined,
    storage('shop_a', 'missing'),
  ],
  [
    'a volume that is unwritten',
    DATA,
    db(['b:/data']),
    [],
    undefined,
    storage('shop_a', 'unwritten'),
  ],
  ['a renamed volume of the same export', db(['nfs:/data']), db(['nfs2:/data']), []],
  ['a volume of the same host directory', db(['/srv/a:/data']), db(['bound:/data']), []],
  [
    'a template that gives the first slot its volume',
    db(['first:/data']),
    db(['slots:/data'], replicas(3)),
    [],
  ],
  [
    'a new VOLUME of a new image',
    db([]),
    db(['image:/data'], { image: 'db:2' }),
    [],
    undefined,
    declaring(),
  ],
  ['an update with an anonymous volume', db(['/data']), db(['/data'], { user: 'ann' }), []],
  ['a renamed service that keeps its volume', DATA, { pg: DATA.db }, []],
  ['more replicas on a shared volume', db(['shared:/data']), db(['shared:/data'], replicas(3)), []],
  [
    'a constraint for a volume that follows',
    DATA,
    db(['a:/data'], placed('node.hostname==h2')),
    [],
  ],
  [
    'another node for a host path',
    db(['/srv/a:/data'], placed('node.id==a')),
    db(['/srv/a:/data'], placed('node.id==a|b')),
    [],
  ],
  [
    'the first digest of an image',
    DATA,
    db(['a:/data'], { image: `db:1@sha256:${'a'.repeat(64)}` }),
    [],
  ],
  ['another image without data', web({}), web({ image: 'db:2' }), []],
  ['a loopback port', web({}), web({ ports: ['127.0.0.1:80:80'] }), []],
  [
    'a host name and a port that move',
    web({ ...route('a.example.com'), ports: ['81:80'] }),
    { site: { ...route('a.example.com'), ports: ['81:80'] } },
    [],
  ],
  ['a removed variable', mode('live'), web({}), []],
  [
    'a secret that was not rotated',
    web({ secrets: ['old'] }),
    web({ secrets: ['new'] }),
    [],
    undefined,
    { rotatedSecrets: new Set([OLD_KEY]) },
  ],
  [
    'a manual change that the file has too',
    mode('manual'),
    web({ ...mode('manual').web, user: 'ann' }),
    [],
    undefined,
    earlier(mode('old')),
  ],
  [
    "a further edit after another's release",
    mode('theirs'),
    mode('new'),
    [],
    undefined,
    earlier(mode('old'), 7),
  ],
  [
    'a removed service that returns with its last volume',
    {},
    DATA,
    [],
    undefined,
    former('shop_a', 'shop_b'),
  ],
  [
    'a removed service whose volume gets another key',
    {},
    db(['alias:/data', 'b:/x']),
    [],
    undefined,
    former('shop_a'),
  ],
  ['the first .env', mode('a'), mode('b'), [], undefined, envFiles([], ['.env'])],
];

for (const [wanted, cases] of [
  ['destructive', DESTRUCTIVE],
  ['surprising', SURPRISING],
  ['ordinary', ORDINARY],
] as const) {
  for (const [title, before, after, expected, named, facts] of cases) {
    test(`planChanges() finds that ${title} is ${wanted}`, (t) => {
      const transition = transitionOf(before, after);
      const findings = planChanges(transition, facts);
      const notable = findings.filter((finding) => classOf(finding) !== 'ordinary');
      t.deepEqual(
        notable.map(({ code }) => code),
        [...expected],
      );
      t.is(findings.map(classOf)[0], wanted);
      t.is(refusalText(findings) !== undefined, wanted === 'destructive');
      if (named) t.regex(planLines({ cluster: 'prod' }, notable).join('\n'), named);
      if (expected[0]?.startsWith('data-') && wanted === 'destructive')
        t.true(mayBeDestructive(transition));
    });
  }
}

test('the plan opens with its subject, and names each change without the values of variables', (t) => {
  const before = {
    ...DATA,
    cache: {},
    web: {
      environment: { A: 'hunter2', B: 'x', C: 'x' },
      secrets: ['old'],
      ...route('a.example.com'),
    },
  };
  const after = {
    ...db(['b:/data']),
    jobs: { environment: { A: 'hunter2' }, ...replicas(2) },
    web: {
      image: 'web:2',
      environment: { A: 'hunter3', B: 'y', D: 'x' },
      secrets: ['new'],
      ports: ['81:80'],
      user: 'ann',
      ...route('a.example.com'),
    },
  };
  const findings = planChanges(transitionOf(before, after), storage('shop_b', 'missing'));
  t.deepEqual(
    planLines({ cluster: 'prod', stack: 'shop', files: ['compose.yaml', '.env'] }, findings),
    [
      'Plan for stack shop on cluster prod, from compose.yaml, .env',
      'Destructive: shop_db loses its data at /data, because volume shop_b, which is new, replaces volume shop_a',
      'Create shop_jobs: image db:1; replicas 2; variable A',
      'Update shop_db: mount /data = volume shop_a -> volume shop_b',
      'Update shop_web: image db:1 -> web:2; variables A, B; no more variable C; secret shop_key; new port 81:80/tcp; new variable D; new user',
      'Remove shop_cache: image db:1; replicas 1',
    ],
  );
  t.regex(refusalText(findings) ?? '', /--keep-data.*\n.*--allow-destructive/);
  t.notRegex(JSON.stringify(findings), /hunter/);
});

test('a copy names every service that it stops', (t) => {
  const sharer = web({ volumes: ['a:/shared'], ...replicas(2) });
  const reader = { reader: { volumes: ['a:/data:ro'] } };
  const before = { ...DATA, ...sharer, ...reader };
  const after = { ...before, ...db(['b:/data']) };
  t.regex(textOf(before, after, { keepsData: true }), /All tasks of shop_db, shop_web stop /);
  t.regex(
    refusalText(planChanges(transitionOf(before, after))) ?? '',
    /add --keep-data --allow-downtime/,
  );
});

test('a refusal suggests only the flags with which the managers accept a copy', async (t) => {
  const refusalAfter = async (trial: CopyTrial) => {
    const tried = await withTriedCopies(planChanges(transitionOf(DATA, db(['b:/data']))), trial);
    return refusalText(tried.findings, tried.refusals) ?? '';
  };
  t.regex(await refusalAfter(async () => []), /add --keep-data, /);
  t.regex(
    await refusalAfter(async (allowsDowntime) => (allowsDowntime ? [] : ['a group stops'])),
    /add --keep-data --allow-downtime, /,
  );
  const refused = await refusalAfter(async () => ['shop_b has other data']);
  t.notRegex(refused, /add --keep-data/);
  t.regex(refused, /"shoal cp .*\nWith --keep-data: shop_b has other data\n/);
});

test('the other refusals of a command are no reason against a copy', async (t) => {
  const others = ['network back cannot be changed'];
  const trial: CopyTrial = async (allows) => (allows ? others : [...others, 'a group stops']);
  const findings = planChanges(transitionOf(DATA, db(['b:/data'])));
  const tried = await withTriedCopies(findings, trial, others);
  t.deepEqual(tried.refusals, []);
  t.regex(refusalText(tried.findings) ?? '', /add --keep-data --allow-downtime, /);
});

test('the refusal of a rename does not suggest a copy that the managers would refuse', async (t) => {
  const storage = (name: string) => ({ kind: 'volume', name, subpath: '' }) as const;
  const rename = {
    code: 'service-renamed',
    service: 'shop_site',
    former: 'shop_web',
    path: '/data',
    from: storage('shop_web_anon'),
    to: storage('shop_b'),
    isAnonymous: true,
  } as const;
  const tried = await withTriedCopies([rename], async () => ['several nodes have a copy']);
  t.regex(
    refusalText(tried.findings, tried.refusals) ?? '',
    /at \/data, keep the service's name.\nWith --keep-data: several nodes have a copy\n/,
  );
});

test('a refusal starts a service without replicas before it saves its data', (t) => {
  const [before, after] = [
    ['a:/x', 'b:/y'],
    ['b:/x', 'a:/y'],
  ].map((all) => db(all, replicas(0)));
  const refusal = refusalText(planChanges(transitionOf(before ?? {}, after ?? {})));
  t.regex(refusal ?? '', /"shoal scale shop_db=1", save it with "shoal cp shop_db:\/x /);
});

test('the plan escapes control characters', (t) => {
  t.false(textOf(web({}), web({ environment: { 'A\x1b[2J': '1' } })).includes('\x1b'));
});

test('other env files are no finding if nothing changes', (t) => {
  t.deepEqual(planChanges(transitionOf(DATA, DATA), envFiles(['.env'], [])), []);
});

test('only a change that concerns data needs facts from the nodes and registries', (t) => {
  const asked = (after: Services) => {
    const transition = transitionOf(DATA, after);
    return [
      storageInQuestion(transition),
      servicesWithNewVolumes(transition),
      mayBeDestructive(transition),
    ];
  };
  t.deepEqual(asked(db(['a:/data'], { user: 'ann' })), [[], [], false]);
  t.deepEqual(asked(db(['/srv/b:/data'])), [['shop_a', '/srv/b'], [], true]);
  t.deepEqual(asked(db(['a:/data', 'b:/x'])), [['shop_b'], ['shop_db'], true]);
});

test('the versions that rotations have replaced are inherited, except for the current one', (t) => {
  const second = {
    'shoal.version': 'b',
    'shoal.version-of': 'key',
    ...rotationLabels('b', [], ['a', 'b']),
  };
  const first = { name: 'key', labels: { 'shoal.version': 'a' } };
  t.deepEqual([...rotatedSecrets([first, { name: 'key.b', labels: second }])], ['key.a', 'key']);
  t.deepEqual(Object.values(rotationLabels('c', [second], ['b'])), ['a,b']);
  t.deepEqual(rotationLabels('a', [second]), {});
});

test('the plan names a mount that keeps its data, but replaces the tasks', (t) => {
  const noCopy = { type: 'volume', source: 'a', target: '/data', volume: { nocopy: true } };
  for (const mount of [noCopy, { ...noCopy, target: '/data/', volume: {} }])
    t.regex(
      textOf(DATA, db([mount])),
      /\nUpdate shop_db: mount \/data = volume shop_a \(other options\)$/,
    );
});

test('a refusal gives only advice that a Compose file can follow', (t) => {
  const advice = (before: Services, after: Services) =>
    refusalText(planChanges(transitionOf(before, after))) ?? '';
  t.regex(advice(DATA, db(['b:/data'])), /mount volume shop_a there again/);
  t.regex(advice(DATA, db(['a:/data', 'b:/data/files'])), /or restore the earlier mounts\./);
  // The volume was mounted one level above the image's VOLUME, which has the data.
  const tooHigh = db(['a:/data', 'image:/data/db']);
  t.regex(
    advice(tooHigh, db(['a:/data/db'])),
    /restore the earlier mounts.* new name for the volume/,
  );
  const renamed = planChanges(transitionOf(tooHigh, db(['b:/data/db'])), { keepsData: true });
  t.is(refusalText(renamed), undefined);
});

test('the plan omits a replica count that the autoscaler overrides', (t) => {
  const scaled = (count: number, image: string) =>
    web({ image, ...replicas(count), 'x-autoscale': { max: 9, pids: 5 } });
  const [before, after] = [scaled(5, 'web:2'), scaled(1, 'web:1')];
  t.regex(textOf(before, after), /replicas/);
  const text = textOf(before, after, { keptCounts: ['shop_web'] });
  t.regex(text, /web:1/);
  t.notRegex(text, /replicas|mode/);
});

test('a plan with --keep-data names the services that stay on the original', (t) => {
  const stack = (own: string, ...others: string[]) => ({
    ...db([`${own}:/data`]),
    dump: { volumes: others.map((name) => `${name}:/${name}:ro`) },
  });
  const warning = /shop_dump keeps using volume shop_a, and will not see later writes/;
  const text = (...others: string[]) =>
    textOf(stack('a', 'a'), stack('b', ...others), { keepsData: true });
  t.regex(text('a'), warning);
  t.notRegex(text('b') + text('a', 'b'), /keeps using/);
});

test('a plan does not advise --keep-data for a location that the user cannot mount', (t) => {
  for (const [source, denied, why] of [
    ['/srv/a', '/srv/a', /"hosts" permission/],
    ['renamed', 'other', /outside of the scope/],
    ['a', 'shop_b', /outside of the scope/],
  ] as const) {
    const [before, after] = [db([`${source}:/data`]), db(['b:/data'])];
    const facts = { deniedSources: [denied] };
    const renamed = textOf(before, { store: after.db }, facts);
    for (const text of [refusalText(planChanges(transitionOf(before, after), facts)), renamed]) {
      t.regex(text ?? '', why);
      t.notRegex(text ?? '', /--keep-data/);
    }
  }
});

test('a new service shows no count if an autoscaler decides it', (t) => {
  t.regex(textOf({}, { api: replicas(3) }), /replicas 3/);
  t.notRegex(textOf({}, { api: { 'x-autoscale': { min: 2, max: 6 } } }), /replicas/);
});

const APART = { ...DATA, ...web({ volumes: ['a:/x'] }) };
const TOGETHER = { ...db(['a:/data'], GROUPED), ...web({ volumes: ['a:/x'], ...GROUPED }) };
const copiesOn = (nodes: Readonly<Record<string, string>>): Facts => ({
  volumeCopies: Object.entries(nodes).map(([key, node]) => ({
    service: `shop_${key}`,
    volume: 'shop_a',
    nodeId: `id-${node}`,
    nodeName: node,
  })),
});
const SEPARATE = copiesOn({ db: 'h1', web: 'h2' });
const losersOf = (before: Services, after: Services, facts = SEPARATE) =>
  planChanges(transitionOf(before, after), facts).flatMap((one) =>
    one.code === 'copy-replaced' ? one.service : [],
  );

test('a placement group whose members have separate copies of a volume is destructive', (t) => {
  const transition = transitionOf(APART, TOGETHER);
  t.deepEqual(storageInQuestion(transition), ['shop_a']);
  t.regex(
    textOf(APART, TOGETHER, SEPARATE),
    /^Destructive: shop_web .* at \/x, .* volume shop_a\. shop_web has its copy on h2, shop_db has another on h1/m,
  );
  t.regex(
    refusalText(planChanges(transition, SEPARATE)) ?? '',
    /"shoal cp shop_db:\/data DIRECTORY".*\n.*"shoal cp shop_web:\/x DIRECTORY"/,
  );
  const stopped = { ...APART, ...db(['a:/data'], replicas(0)) };
  t.regex(
    refusalText(planChanges(transitionOf(stopped, TOGETHER), SEPARATE)) ?? '',
    /start it with "shoal scale shop_db=1"/,
  );
});

test('a new placement group endangers the copy of each writer that keeps the volume', (t) => {
  const both = ['shop_db', 'shop_web'];
  t.deepEqual(losersOf(APART, TOGETHER), both);
  const scaled = (volume: string) => ({
    ...TOGETHER,
    ...web({ volumes: [`${volume}:/x`], deploy: { ...GROUPED.deploy, replicas: 2 } }),
  });
  t.deepEqual(losersOf(APART, scaled('a')), both, 'replicas with one copy are members');
  t.deepEqual(losersOf(scaled('spread'), TOGETHER), both, 'those with separate copies are not');
  t.deepEqual(losersOf(APART, { pg: TOGETHER.db, web: TOGETHER.web }), both, 'a renamed service');
  t.deepEqual(losersOf({ ...DATA, ...web({ volumes: ['a:/x:ro'] }) }, TOGETHER), ['shop_db']);
  const replaced = { ...TOGETHER, ...db(['b:/data', 'a:/old'], GROUPED) };
  t.deepEqual(losersOf(APART, replaced), ['shop_web'], 'the path of db has its own finding');
});

test('a placement group with one copy, without data or without new members is ordinary', (t) => {
  for (const [before, facts] of [
    [APART, copiesOn({ db: 'h1', web: 'h1' })],
    [APART, copiesOn({ db: 'h1' })],
    [APART, { ...SEPARATE, ...storage('shop_a', 'unwritten') }],
    [{ ...TOGETHER, web: { ...TOGETHER.web, command: 'old' } }, SEPARATE],
  ] as const) {
    const findings = planChanges(transitionOf(before, TOGETHER), facts);
    t.deepEqual([...new Set(findings.map(classOf))], ['ordinary']);
  }
});

test('the plan names the one node of replicas once', (t) => {
  const isNamed = (before: Services, after: Services, facts?: Facts) =>
    /All replicas of shop_db run on the node that has .*copies(: |=)per-node/.test(
      textOf(before, after, facts),
    );
  const two = (...volumes: string[]) => db(volumes, replicas(2));
  t.true(isNamed(DATA, two('a:/data')));
  t.true(isNamed({}, db(['a:/data:ro'], AUTOSCALED_TO_FOUR)));
  t.true(isNamed(two(), two('/srv/a:/data')));
  t.false(isNamed(two(), two('/srv/a:/data'), { remotePaths: ['/srv/a'] }));
  t.false(isNamed(two('a:/data'), db(['a:/data'], replicas(3))));
  const postgres = { image: 'postgres:17', ...replicas(2) };
  t.false(isNamed({}, db(['a:/var/lib/postgresql/data'], postgres)));
  t.true(isNamed({}, db(['a:/dumps'], postgres)));
  for (const mount of ['spread:/data', 'slots:/data', 'nfs:/data', 'a:/var/log', '/srv/a:/data:ro'])
    t.false(isNamed({}, two(mount)), mount);
});

test('renamed services that already share a volume are no second writers', (t) => {
  const [store, site] = [APART.db, APART.web];
  const secondWriters = (after: Services) =>
    planChanges(transitionOf(APART, after)).filter(({ code }) => code === 'second-writer').length;
  t.is(secondWriters({ store, site }), 0);
  t.is(secondWriters({ store, web: site }), 0);
  t.not(secondWriters({ store, site, worker: site }), 0);
  t.not(secondWriters({ store, site: { ...site, ...replicas(2) } }), 0);
});

test('the plan names a variable that was unset and becomes empty', (t) => {
  const unset = { web: { environment: { MODE: null } } };
  const empty = { web: { environment: { MODE: '' } } };
  t.regex(textOf(unset, empty), /Update shop_web: variable MODE$/m);
  t.regex(textOf(empty, unset), /Update shop_web: variable MODE$/m);
});

test('an unwritten VOLUME gets its name after a scale-down only if every node would have kept it', (t) => {
  const codesWith = (keepsWrittenVolumes: boolean) =>
    planChanges(transitionOf(db([]), db(['image:/data'])), {
      ...declaring('/data/'),
      keepsWrittenVolumes,
    }).map(({ code }) => code);
  t.deepEqual(codesWith(true), ['service-updated']);
  t.true(codesWith(false).includes('data-deleted'));
});
