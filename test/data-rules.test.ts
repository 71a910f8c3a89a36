// Puts the same host paths and images through every rule about data and databases, which must all agree.
import test from 'ava';
import { priorityOf } from '../agent/cluster/task/priority.ts';
import type { Container } from '../agent/containers/runtime/types.ts';
import {
  canHaveUnsavedData,
  writesOfContainer,
} from '../agent/containers/volume/container-writes.ts';
import { writtenPaths } from '../cli/provision/removal.ts';
import { previewRemoval } from '../manager/api/control/cluster/maintenance-preview.ts';
import { hasDataOnNode } from '../manager/model/volumes/task-data.ts';
import { localSources } from '../manager/operations/releases/sources.ts';
import { dataIncomplete } from '../manager/problems/incomplete-data.ts';
import { replicaRefusal } from '../manager/safety/database-servers.ts';
import { nodeInventory, taskInventory } from '../manager/safety/inventory.ts';
import { outsideStorageOf } from '../manager/safety/outside-storage.ts';
import { writesOf } from '../manager/safety/written-data.ts';
import { immovableReason } from '../manager/scheduling/rebalancer/decide.ts';
import type { ServiceSpecJson } from '../shared/docker/api/service-spec.ts';
import { type Mount, type ServiceSpec, TaskState } from '../shared/gen/shoal/v1/objects.ts';
import { STACK_LABEL } from '../shared/labels/names.ts';
import { withReplicas } from '../shared/model/service/replicas.ts';
import { classifyHostPath, type DataClass } from '../shared/model/volume/classify.ts';
import { writtenMounts } from '../shared/model/volume/incomplete-data.ts';
import { readStack } from '../shared/project/compose/stack.ts';
import { viewOfJson } from '../shared/project/plan/json-view.ts';
import { isPersistent, placesOf } from '../shared/project/plan/places.ts';
import { planChanges } from '../shared/project/plan/plan.ts';
import { ImageChooser } from '../shared/project/resolve/image-choice.ts';
import { ImageLookups } from '../shared/project/resolve/image-lookups.ts';
import { writableHostPaths } from '../shared/volumes/backup-coverage.ts';
import { containerConfig } from './support/container-config.ts';
import { nodeFixture, serviceFixture, taskOf } from './support/objects.ts';
import { partialFake } from './support/partial-fake.ts';
import { askServerLoss } from './support/server-loss.ts';
import { storeFixture } from './support/store.ts';

const PATHS: Readonly<Record<DataClass, readonly string[]>> = {
  data: [
    ...['/srv/uploads', '/data', '/home/ann/site', '/opt/app/db.sqlite3', '/mnt/disk1', '/root'],
    ...['/var/lib/mysql', '/var/log/shop', '/etc/letsencrypt', '/tmp/shop', '/proc/../srv/x'],
  ],
  unknown: [
    ...['/usr/src/shop/pgdata', '/usr/share/nginx/html/uploads', '/usr/lib/unifi/data', '/srv'],
    ...['/home', '/run/media/usb', '/etc/ssl/private', '/var/lib/docker/volumes/old/_data'],
  ],
  disposable: [
    ...['/', '/proc', '/sys/fs/cgroup', '/dev/shm/x', '/var/run/docker.sock', '/run/php'],
    ...['/srv/app.sock', '/etc/localtime', '/var/log/', '/lib/modules', '/usr/share/zoneinfo'],
    ...['/var/lib/docker/containers', '/tmp/.X11-unix'],
  ],
};

/** Each row has a repository, whether it runs a database, and the path of its volume. */
// biome-ignore format: several rows per line
const IMAGES: readonly (readonly [string, boolean, string?])[] = [
  ['postgres', true], ['mysql', true], ['mariadb', true], ['mongo', true], ['redis', true],
  ['rabbitmq', true], ['cassandra', true], ['neo4j', true], ['valkey/valkey', true],
  ['bitnami/postgresql', true], ['bitnamilegacy/mongodb', true], ['postgis/postgis', true],
  ['timescale/timescaledb-ha', true], ['mcr.microsoft.com/mssql/server', true],
  ['docker.elastic.co/elasticsearch/elasticsearch', true], ['opensearchproject/opensearch', true],
  ['clickhouse/clickhouse-server', true], ['quay.io/coreos/etcd', true], ['apache/kafka', true],
  ['mirror.test:5000/library/postgres', true], ['public.ecr.aws/docker/library/mysql', true],
  ['acme/shop-db', true, '/var/lib/postgresql/data'], ['acme/orders', true, '/var/opt/mssql'],
  ['acme/search', true, '/usr/share/elasticsearch/data'], ['acme/queue', true, '/bitnami/rabbitmq/mnesia'],
  ['acme/web', false], ['acme/server', false], ['prometheuscommunity/postgres-exporter', false],
  ['rediscommander/redis-commander', false], ['acme/mongo-express', false], ['bitnami/nginx', false],
  ['acme/import', false, '/var/lib/mysql-files'],
];

const [OLD, NEW] = ['a', 'b'].map((digit) => `sha256:${digit.repeat(64)}`);

/** Returns one service with one mount in the forms that the rules read. */
async function worldOf(image: string, type: 'bind' | 'volume', source: string, target: string) {
  const mount: Mount = { type, source, target, readOnly: false, consistency: '' };
  const service = serviceFixture({
    spec: { labels: { [STACK_LABEL]: 'app' }, task: { container: { image, mounts: [mount] } } },
  });
  const incompleteData = { paths: [target] };
  const status = { state: TaskState.RUNNING, incompleteData };
  const task = taskOf(service, { nodeId: 'a', status });
  const { store } = await storeFixture({
    node: [nodeFixture({ id: 'a' })],
    service: [service],
    task: [task],
  });
  const file = {
    services: { db: { image, volumes: [{ type, source, target }] } },
    volumes: { rows: {} },
  };
  const json = readStack(file, 'app').services[0] as ServiceSpecJson;
  const attached =
    type === 'bind'
      ? ({ ...mount, type, propagation: '', recursive: true } as const)
      : ({ ...mount, type, name: source, driver: 'local' } as const);
  const config = containerConfig('true', { image, mounts: [attached] });
  return { mount, service, spec: service.spec as ServiceSpec, task, store, json, config };
}

function withImage(spec: ServiceSpecJson, Image: string): ServiceSpecJson {
  const { TaskTemplate } = spec;
  return {
    ...spec,
    TaskTemplate: { ...TaskTemplate, ContainerSpec: { ...TaskTemplate.ContainerSpec, Image } },
  };
}

/** Reports whether a deployment keeps the digest of a service whose tag has moved. */
async function keepsDigest(spec: ServiceSpecJson, tag: string): Promise<boolean> {
  const get = async (path: string) =>
    path.endsWith('/volumes') ? { Volumes: [] } : { Descriptor: { digest: NEW } };
  const live = [withImage(spec, `${tag}@${OLD}`)];
  const chooser = new ImageChooser(new ImageLookups({ get: get as never }), {}, live);
  return (await chooser.choose(withImage(spec, tag), undefined)).heldBy === 'data';
}

const dissenters = (verdicts: Readonly<Record<string, boolean>>, expected: boolean) =>
  Object.keys(verdicts).filter((rule) => verdicts[rule] !== expected);

for (const [expected, paths] of Object.entries(PATHS))
  for (const path of paths)
    test(`all rules agree that the host path ${path} is ${expected}`, async (t) => {
      const { mount, service, spec, task, store, json, config } = await worldOf(
        'ghost:5',
        'bind',
        path,
        '/content',
      );
      const [removal] = previewRemoval(store, [], [...store.all('node')], 0);
      const [loss] = await askServerLoss(store);
      const verdicts = {
        'node rm and node replace': removal?.loss?.data.length === 1,
        'the loss of a server': loss?.servers[0]?.data.length === 1,
        'the inventory of a node': nodeInventory(store, 'a').items.length > 0,
        'the inventory of a task': taskInventory(store, task).length > 0,
        "the node's report": writesOfContainer(config).length > 0,
        'drains and reboots': hasDataOnNode(service, spec.task),
        rebalancing: immovableReason(store, service) !== undefined,
        'one writer': writesOf(spec).length > 0,
        'other stacks': writesOf(spec).some((write) => outsideStorageOf(write) !== undefined),
        'the lookup of a release': localSources(spec).length > 0,
        'the plan': placesOf(viewOfJson(json)).some(isPersistent),
        'image updates': await keepsDigest(json, 'ghost:5'),
        backups: writableHostPaths([service]).length > 0,
        'the first start': writtenMounts([mount]).length > 0,
        'the OOM score': priorityOf(task, 0).oomScoreAdj < 700,
        'the removal of an older node':
          writtenPaths(undefined, [partialFake({ Spec: json.TaskTemplate })]).length > 0,
      };
      t.is(classifyHostPath(path), expected as DataClass);
      t.deepEqual(dissenters(verdicts, expected !== 'disposable'), []);
    });

for (const [repository, isDatabase, target] of IMAGES)
  test(`all rules agree that ${repository} is ${isDatabase ? 'a' : 'no'} database`, async (t) => {
    const image = `${repository}:15`;
    const { service, spec, task, store, json, config } = await worldOf(
      image,
      'volume',
      'rows',
      target ?? '/store',
    );
    const planOf = (before: ServiceSpecJson[], after: ServiceSpecJson) =>
      planChanges({ before: before.map((one) => viewOfJson(one)), after: [viewOfJson(after)] });
    const scaled = { name: spec.name, before: undefined, after: withReplicas(spec, 2) };
    const bare = readStack({ services: { db: { image } } }, 'app').services[0] as ServiceSpecJson;
    const facts = { nowMs: 0, adjust: (atMs: number) => atMs };
    const verdicts = {
      'the OOM score': priorityOf(task, 0).oomScoreAdj === 0,
      'a second replica': replicaRefusal(store, scaled) !== undefined,
      'a major version': planOf([json], withImage(json, `${repository}:16`)).some(
        (one) => one.code === 'image-with-data' && one.isDatabaseUpgrade,
      ),
      'a failed first start': 'cause' in dataIncomplete(partialFake(facts), service, [task]),
      'an empty volume': canHaveUnsavedData(
        partialFake<Container>({ config, state: partialFake({ status: 'running' }) }),
      ),
      // Only its volume identifies an image with another name, and its owner decides when it is updated.
      ...(target === undefined && {
        'a missing volume': planOf([], bare).some(({ code }) => code === 'database-without-volume'),
        'image updates': await keepsDigest(json, image),
      }),
    };
    t.deepEqual(dissenters(verdicts, isDatabase), []);
  });
