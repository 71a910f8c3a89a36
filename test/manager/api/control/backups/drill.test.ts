import test from 'ava';
import { updateCluster } from '../../../../../manager/api/control/cluster/cluster.ts';
import { Dialer, dialerDeps } from '../../../../../manager/integrations/outbound/io/dialer.ts';
import { agentClusterInfo } from '../../../../../manager/model/nodes/agent-cluster-info.ts';
import { hostOf } from '../../../../../manager/model/nodes/items.ts';
import { acmeSettingsOf } from '../../../../../manager/model/routes/certificates.ts';
import { itemOf } from '../../../../../manager/nodes/dispatcher/item-of.ts';
import { filtersOf } from '../../../../../manager/scheduling/scheduler/filters.ts';
import { separateGroupOf } from '../../../../../manager/scheduling/scheduler/group.ts';
import { restoreCluster } from '../../../../../manager/server/startup/initial-state.ts';
import { Store } from '../../../../../manager/store/store.ts';
import { UpdateClusterRequest } from '../../../../../shared/gen/shoal/v1/control.ts';
import {
  Cluster,
  ClusterSpec,
  RouteCertificate,
  TaskState,
  Volume,
} from '../../../../../shared/gen/shoal/v1/objects.ts';
import { DEFAULT_CLUSTER_SPEC } from '../../../../../shared/model/cluster/cluster-spec.ts';
import type { ManagerStart } from '../../../../../shared/process/manager-start.ts';
import {
  networkFixture,
  nodeFixture,
  secretFixture,
  serviceFixture,
  taskFixture,
} from '../../../../support/objects.ts';
import { storeFixture } from '../../../../support/store.ts';

const START = { nodeId: 'new', advertiseAddress: 'new:2377', raftAdvertiseAddress: 'new:7946' };
const OUTBOUND = {
  acme: { directory: 'https://ca.example/acme', termsAccepted: true },
  externalCas: [{ protocol: 'cfssl', url: 'https://ca.example/sign' }],
  hostPool: { max: 3 },
  floating: { addresses: [{ address: '203.0.113.10' }] },
  backupSchedule: { target: '/backups', schedule: '@daily', passphraseSecret: 'key' },
  httpIngress: {
    accessLog: true,
    accessLogDriver: 'syslog',
    accessLogOptions: { 'syslog-address': 'tcp://192.0.2.20:514' },
  },
};

/** Restores the backup of a cluster that uses every kind of other system. */
async function restored(isDrill: boolean, store = new Store()) {
  const logged = (id: string, name: string) =>
    taskFixture({
      id,
      nodeId: 'old',
      status: { state: TaskState.RUNNING },
      spec: { container: {}, logDriver: { name, options: { 'max-size': '1m' } } },
    });
  const {
    store: original,
    clock,
    random,
  } = await storeFixture({
    cluster: [
      Cluster.fromPartial({
        id: 'c1',
        spec: { ...DEFAULT_CLUSTER_SPEC, ...OUTBOUND },
        rootCa: { certificatePem: 'root', rotation: { certificatePem: 'next' } },
        hostPool: {},
        floating: [{ address: '203.0.113.10', holderId: 'old', isClaimed: true }],
      }),
    ],
    node: [
      nodeFixture({
        id: 'old',
        status: { address: '192.0.2.1' },
        description: { dataPathAddress: '192.0.2.1' },
      }),
    ],
    certificate: [RouteCertificate.fromPartial({ id: 'a.example', order: {}, staleTxt: ['x'] })],
    service: [
      serviceFixture({
        spec: { name: 'queue' },
        endpoint: { ports: [{ protocol: 'tcp', targetPort: 6379, publishedPort: 30000 }] },
      }),
    ],
    network: [
      networkFixture({ id: 'front' }),
      networkFixture({ id: 'lan', spec: { name: 'lan', driver: 'macvlan' } }),
    ],
    secret: [secretFixture({ id: 'vault', spec: { name: 'token', driver: { name: 'vault' } } })],
    volume: [
      Volume.fromPartial({ id: 'v1', spec: { name: 'disk', group: 'disks', driver: 'cloud' } }),
      Volume.fromPartial({ id: 'v2', spec: { name: 'mirror' }, replication: {} }),
    ],
    task: [logged('splunk', 'splunk'), logged('plugin', 'loki:latest'), logged('local', 'local')],
  });
  const chunks = Array.from(original.snapshot(), (each) => Buffer.from(each).toString('base64'));
  const start = restoreCluster({ store, clock, random }, START as ManagerStart, {
    hostname: 'new',
    index: original.index,
    chunks,
    ...(isDrill && { drill: { rootKeyPem: 'key' } }),
  });
  return { store, clock, start };
}

test('a drill knows no address of the original nodes, and has no setting that names another system', async (t) => {
  const { store, start } = await restored(true);
  t.like(start, { index: store.index });
  const cluster = store.cluster();
  t.like(cluster, {
    spec: {
      externalCas: [],
      backupSchedule: { suspended: true },
      httpIngress: { accessLog: true, accessLogDriver: '' },
    },
    rootCa: { keyPem: 'key' },
  });
  const old = store.get('node', 'old') ?? nodeFixture();
  const record = store.get('certificate', 'a.example');
  const gone = [cluster?.hostPool, cluster?.spec?.hostPool, cluster?.rootCa?.rotation];
  t.deepEqual([...gone, acmeSettingsOf(store), hostOf(old), record?.order].filter(Boolean), []);
  t.deepEqual([old.status?.address, record?.staleTxt], ['', []]);
  t.true(agentClusterInfo(store).drill);
});

test('a restore fails if the store rejects the isolation of a drill', async (t) => {
  /** Returns an outdated cluster as soon as the restore has added its own node. */
  class OutdatedStore extends Store {
    override cluster(): Cluster | undefined {
      const cluster = super.cluster();
      return cluster && this.get('node', START.nodeId) ? { ...cluster, meta: undefined } : cluster;
    }
  }
  await t.throwsAsync(restored(true, new OutdatedStore()), {
    message: 'cannot isolate the drill: update out of sequence',
  });
});

test('a restore and a drill suspend the floating addresses, and forget their holders', async (t) => {
  for (const isDrill of [false, true]) {
    const [assigned] = agentClusterInfo((await restored(isDrill)).store).floating;
    t.like(assigned, { spec: { suspended: true }, status: undefined });
  }
});

test('a real restore keeps those settings', async (t) => {
  const { store } = await restored(false);
  t.like(store.cluster(), { spec: { acme: OUTBOUND.acme, hostPool: OUTBOUND.hostPool } });
  t.is(store.cluster()?.rootCa?.keyPem, '');
  t.falsy(agentClusterInfo(store).drill);
});

test('no update turns such a setting on, or ends the drill', async (t) => {
  const drill = (await restored(true)).store.cluster() ?? Cluster.fromPartial({});
  const the = await storeFixture({ cluster: [drill] });
  const update = (change: object) => {
    const { meta, spec } = the.store.cluster() ?? drill;
    const request = UpdateClusterRequest.fromPartial({
      version: meta?.version ?? 0,
      spec: ClusterSpec.fromPartial({ ...spec, ...change }),
    });
    return updateCluster(the as never, request);
  };
  for (const [name, value] of Object.entries(OUTBOUND)) {
    await t.throwsAsync(update({ [name]: value }), { message: /is a drill/ }, name);
  }
  await update({ drill: false, taskHistoryLimit: 9, backupSchedule: {} });
  t.like(the.store.cluster()?.spec, { drill: true, taskHistoryLimit: 9 });
});

test('the managers of a drill connect only to services of the cluster', async (t) => {
  const { store, clock } = await restored(true);
  const dialer = new Dialer(dialerDeps(store, clock));
  t.like(await dialer.resolve({ host: 'queue', port: 6379 }), { host: '127.0.0.1', port: 30000 });
  for (const host of ['hooks.example', '192.0.2.7', '127.0.0.1']) {
    await t.throwsAsync(dialer.resolve({ host, port: 443 }), { message: /is a drill/ });
  }
});

test('the logs of a drill stay on its nodes', async (t) => {
  const { store } = await restored(true);
  const driverOf = (first: string) => {
    const item = itemOf(store, { kind: 'task', first, second: '' });
    return item?.$case === 'task' && item.value.spec?.logDriver?.name;
  };
  t.deepEqual(['splunk', 'plugin', 'local'].map(driverOf), ['json-file', 'json-file', 'local']);
});

const mount = (fields: object) => ({
  spec: { container: { mounts: [{ type: 'volume', source: 'data', ...fields }] } },
});
const TASKS: [title: string, task: object, obstacle: string | undefined][] = [
  ['an overlay network', { networks: [{ networkId: 'front' }] }, undefined],
  ['a local volume', mount({ volume: { driver: 'local' } }), undefined],
  ['a replicated volume', mount({ type: 'cluster', source: 'mirror' }), undefined],
  ['the host network', { spec: { networks: [{ target: 'host' }] } }, "the host's network"],
  ['macvlan', { networks: [{ networkId: 'lan' }] }, 'the node-local network lan'],
  ['NFS', mount({ volume: { driverOptions: { type: 'nfs' } } }), 'the external volume data'],
  ['a volume plugin', mount({ volume: { driver: 'rclone' } }), 'the external volume data'],
  ['a CSI volume', mount({ type: 'cluster', source: 'disk' }), 'the external volume disk'],
  [
    'a group of CSI volumes',
    mount({ type: 'cluster', source: 'group:disks' }),
    'the external volume group:disks',
  ],
  [
    'a CSI driver',
    { serviceLabels: { 'shoal.csi.id': 'cloud', 'shoal.csi.type': 'node' } },
    'a CSI driver',
  ],
  [
    'a secret driver',
    { spec: { container: { secrets: [{ secretId: 'vault', secretName: 'token' }] } } },
    'the driver of the secret token',
  ],
];

for (const [title, fields, obstacle] of TASKS) {
  test(`a drill ${obstacle ? 'holds' : 'runs'} a task with ${title}`, async (t) => {
    const { store } = await restored(true);
    const task = taskFixture(fields);
    const group = separateGroupOf(store, { rules: () => [], rulesOf: () => undefined }, [task]);
    const filters = filtersOf(task, group);
    const reason = filters.find(({ key }) => key.startsWith('drill '))?.explain(1);
    t.deepEqual(reason, obstacle && { code: 'not-in-drill', obstacle });
  });
}
