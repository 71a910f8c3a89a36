/** Tests which changes of specs add a second server on the files of a database. */
import test from 'ava';
import { rivalRefusals } from '../../../manager/safety/database-servers.ts';
import { permittedSpec } from '../../../manager/safety/start.ts';
import { type Mount, ServiceSpec } from '../../../shared/gen/shoal/v1/objects.ts';
import { SHARED_MOUNTS_LABEL, STACK_LABEL } from '../../../shared/labels/names.ts';
import { serviceFixture } from '../../support/objects.ts';
import { bind, replicas, type Spec, storeOf, volume } from './support.ts';

const PGDATA = '/var/lib/postgresql/data';
const SHARED = { labels: { [SHARED_MOUNTS_LABEL]: PGDATA } };
const GLOBAL: Spec = { mode: { $case: 'global', value: {} } };
const ONE_PER_NODE = { placement: { maxReplicasPerNode: 1 } };

type Options = Omit<Spec, 'task'> &
  Readonly<{
    image?: string;
    args?: string[];
    env?: string[];
    mounts?: Mount[];
    placement?: object;
  }>;

const at = (target: string, mount: Mount = volume('data')): Mount => ({ ...mount, target });
const mounting = (...mounts: Mount[]): Options => ({ mounts });
const on = (node: string): Options => ({ placement: { constraints: [`node.id==${node}`] } });
const NFS = mounting(
  at(PGDATA, volume('data', { driverOptions: { type: 'nfs', device: 'nas:/pg' } })),
);
const HOST_PATH = mounting(at(PGDATA, bind('/srv/pg')));

function specOf(name: string, options: Options): ServiceSpec {
  const { image = 'postgres:17', args = [], env = [], mounts = [at(PGDATA)], ...rest } = options;
  const { placement, ...spec } = rest;
  const labels = { [STACK_LABEL]: name.split('_')[0] ?? '', ...spec.labels };
  const task = { container: { image, args, env, mounts }, placement };
  return ServiceSpec.fromPartial({ ...spec, name, labels, task });
}

/** Returns the error of a request, or an empty string. */
function errorOf(before: ServiceSpec | undefined, after: ServiceSpec, ...others: ServiceSpec[]) {
  const service = [...others, ...(before ? [before] : [])].map((spec) =>
    serviceFixture({ id: spec.name, spec }),
  );
  try {
    permittedSpec(storeOf({ service }), { before, after, cause: 'request' });
    return '';
  } catch (error) {
    return String(error);
  }
}

// biome-ignore format: a table
const REPLICAS: readonly [title: string, after: Options, isRefused: boolean, before?: Options][] = [
  ['a named volume', {}, true],
  ['a host path', HOST_PATH, true],
  ['the parent of the data directory', mounting(at('/var/lib/postgresql')), true],
  ['the directory in PGDATA', { ...mounting(at('/logs/pg')), env: ['PGDATA=/logs/pg/17'] }, true],
  ['a directory that a configuration file can select', mounting(at('/store')), true],
  ['an image with another name', { image: 'app:1' }, true],
  ['a start script', { args: ['/start.sh'] }, true],
  ['autoscaling', { ...replicas(1), autoscale: { min: 1, max: 3 } }, true],
  ['separate copies that can meet on a node', { labels: { 'shoal.place-copies': 'per-node' } }, true],
  ['a file server and one replica on each node', { ...NFS, ...ONE_PER_NODE }, true],
  ['a file server and a global mode', { ...NFS, ...GLOBAL }, true],
  ['one more server than before', replicas(3), true, replicas(2)],
  ['the end of the limit for each node', {}, true, { ...replicas(2), ...ONE_PER_NODE }],
  ['a new database image', mounting(at('/store')), true, { ...replicas(2), ...mounting(at('/store')), image: 'app:1' }],
  ['x-shared', SHARED, false],
  ['a name with the slot', mounting(at(PGDATA, volume('data-{{.Task.Slot}}'))), false],
  ['a directory with the slot', { env: [`PGDATA=${PGDATA}/{{.Task.Slot}}`] }, false],
  ['one replica on each node', ONE_PER_NODE, false],
  ['a port in host mode', { endpoint: { ports: [{ publishedPort: 5432, publishMode: 'host' }] } }, false],
  ['anti-affinity', { labels: { 'shoal.place-apart': 'shop_db' } }, false],
  ['a global mode', GLOBAL, false],
  ['a common volume beside their own', mounting(at(PGDATA, volume('pg-{{.Task.Slot}}')), at('/wal')), false],
  ['common scripts, backups and configuration', mounting(at('/docker-entrypoint-initdb.d'), at('/backups'), at('/pg.conf')), false],
  ['a client', { ...mounting(at('/out')), args: ['pg_dump'] }, false],
  ['another program', { ...mounting(at('/uploads')), image: 'app:1' }, false],
  ['as many servers as before', { env: ['A=1'] }, false, replicas(2)],
  ['fewer servers than before', {}, false, replicas(3)],
];

for (const [title, after, isRefused, before = {}] of REPLICAS)
  test(`replicas with ${title} are ${isRefused ? 'refused' : 'permitted'}`, (t) => {
    const error = errorOf(
      specOf('shop_db', before),
      specOf('shop_db', { ...replicas(2), ...after }),
    );
    t.regex(
      error,
      isRefused ? /second replica of shop_db.*x-shared.*stack.shared-mounts=\// : /^$/,
    );
  });

const BOUND = volume('pg', { driverOptions: { type: 'none', o: 'bind', device: '/srv/pg/' } });
const SEARCH = '/usr/share/elasticsearch';
const searchNode = (data: string): Options => ({
  image: 'elasticsearch:8',
  mounts: [at(`${SEARCH}/data`, volume(data)), at(`${SEARCH}/config/certs`, volume('certs'))],
});

// biome-ignore format: a table
const SERVICES: readonly [title: string, first: Options, second: Options, isRefused: boolean][] = [
  ['one volume', {}, {}, true],
  ['one host path', HOST_PATH, HOST_PATH, true],
  ['a host path and a volume that binds it', HOST_PATH, mounting(at(PGDATA, BOUND)), true],
  ['one file server from different nodes', { ...NFS, ...on('h1') }, { ...NFS, ...on('h2') }, true],
  ['one volume and a custom image', { image: 'db:1' }, { image: 'db:2' }, true],
  ['one volume and a start script', { args: ['/start.sh'] }, { args: ['/start.sh'] }, true],
  ['x-shared', {}, SHARED, false],
  ['the copies of different nodes', on('h1'), on('h2'), false],
  ['different directories of a volume', { env: [`PGDATA=${PGDATA}/a`] }, { env: [`PGDATA=${PGDATA}/b`] }, false],
  ['nested host paths', HOST_PATH, { image: 'redis:7', ...mounting(bind('/srv')) }, false],
  ['common certificates', searchNode('one'), searchNode('two'), false],
  ['a stopped service', replicas(0), {}, false],
  ["a backup with the database's image", {}, { args: ['sh', '-c', 'pg_basebackup -D /out'] }, false],
  ['a backup with another image', {}, { image: 'pgbackrest:2' }, false],
];

for (const [title, first, second, isRefused] of SERVICES)
  test(`two services with ${title} are ${isRefused ? 'refused' : 'permitted'}`, (t) => {
    const errorIn = (stack: string) =>
      errorOf(undefined, specOf(`${stack}_copy`, second), specOf('shop_db', first));
    t.regex(errorIn('shop'), isRefused ? /shop_copy and shop_db would both run/ : /^$/);
    t.regex(errorIn('blog'), isRefused ? /blog_copy and another service would both run/ : /^$/);
  });

test('two servers that already share their files can be updated, but a stopped one does not start', (t) => {
  const [db, updated] = [specOf('shop_db', {}), specOf('shop_copy', { env: ['A=1'] })];
  t.is(errorOf(specOf('shop_copy', {}), updated, db), '');
  t.regex(errorOf(specOf('shop_copy', replicas(0)), updated, db), /would both run/);
});

test('a release can hand the files over, but cannot create two servers', (t) => {
  const [db, renamed] = [specOf('shop_db', {}), specOf('shop_pg', {})];
  const refusedAfter = (after: ServiceSpec | undefined) => [
    ...rivalRefusals(storeOf({ service: [serviceFixture({ spec: db })] }), [
      { name: db.name, before: db, after },
      { name: renamed.name, before: undefined, after: renamed },
    ]).keys(),
  ];
  t.deepEqual(refusedAfter(undefined), []);
  t.deepEqual(refusedAfter(db), ['shop_db', 'shop_pg']);
});

test('a loop can always return to an earlier spec', (t) => {
  const [before, after] = [specOf('shop_db', {}), specOf('shop_db', replicas(2))];
  t.is(permittedSpec(storeOf({}), { before, after, cause: 'automatic' }), after);
});
