// Plans `x-replicate` for Compose files, against the responses of a cluster with three managers.
import test from 'ava';
import type { ServiceSpecJson } from '../../../../shared/docker/api/service-spec.ts';
import { readStack } from '../../../../shared/project/compose/stack.ts';
import { withResolvedMounts } from '../../../../shared/project/resolve/replicated-mounts.ts';
import { replicationSteps } from '../../../../shared/project/resolve/replication.ts';
import { loadFiles } from '../../../support/compose.ts';

const GIB = 2 ** 30;
const NAMES = ['h1', 'h2', 'h3'];
const NODES = NAMES.map((ID) => ({
  ID,
  Description: { Hostname: ID },
  Spec: { Role: 'manager', Availability: 'active', Labels: {} },
  Status: { State: 'ready' },
  ManagerStatus: {},
}));
const able = (Hostname: string, Problem = '') => ({
  Hostname,
  Problem,
  UsesFiles: true,
  RoundTripMs: 2,
});
const REPLICATED = {
  Name: 'shop_data',
  Labels: { 'com.docker.stack.namespace': 'shop', 'shoal.volume.replicate': 'true' },
  ClusterVolume: { Spec: { CapacityRange: { RequiredBytes: 2 * GIB } } },
};

const file = (service = '', volume = '{}', top = 'x-replicate: true') =>
  `${top}\nservices:\n  db: {image: db, volumes: [data:/data], ${service}}\nvolumes:\n  data: ${volume}\n`;

function plan(text: string, responses: Record<string, unknown> = {}, wasReplicated = false) {
  const project = { ...loadFiles({ 'compose.yaml': text }), variables: {} };
  const services: readonly ServiceSpecJson[] = readStack(project.tree, 'shop').services;
  const all: Record<string, unknown> = {
    '/nodes': NODES,
    '/volumes': { Volumes: wasReplicated ? [REPLICATED] : [] },
    '/cluster/bind-sources': { Nodes: [] },
    '/cluster/volume-locations': [],
    '/cluster/volumes': { Volumes: [] },
    '/cluster/replication': NAMES.map((name) => able(name)),
    ...responses,
  };
  const api = { get: async <T>(path: string) => all[path.replace(/\?.*/, '')] as T };
  const live = wasReplicated
    ? services.map((one) => withResolvedMounts(one, new Set(['shop_data'])))
    : [];
  return replicationSteps(api, { stack: 'shop', project, services, live });
}

test('a file without the line needs no steps', async (t) => {
  t.like(await plan(file('', '{}', ''), { '/nodes': undefined }), { steps: [], findings: [] });
});

test('a file without the line converts the replicated volume of a removed stack', async (t) => {
  t.like(await plan(file('', '{}', ''), { '/volumes': { Volumes: [REPLICATED] } }), {
    conversions: [{ Volume: 'shop_data', ConvertTo: 'local' }],
    findings: [{ code: 'replication-ended' }],
  });
});

test('a new volume is created, and the plan says what it costs', async (t) => {
  t.like(await plan(file('', '{x-replicate: {size: 3G, limit: 9G}}', '')), {
    steps: [
      {
        volume: {
          Driver: 'replicated',
          ClusterVolumeSpec: { CapacityRange: { RequiredBytes: 3 * GIB, LimitBytes: 9 * GIB } },
        },
      },
    ],
    findings: [
      { code: 'replication-started' },
      { code: 'replication-cost', roundTripMs: 2, fileNodes: NAMES },
    ],
  });
});

test('an existing volume is converted, with twice the size of its data', async (t) => {
  const planned = await plan(file(), {
    '/cluster/volume-locations': [{ Volume: 'shop_data' }],
    '/cluster/volumes': { Volumes: [{ Name: 'shop_data', UsedBytes: 2.4 * GIB }] },
  });
  t.deepEqual(planned.steps, []);
  t.like(planned, {
    conversions: [{ Volume: 'shop_data', ConvertTo: 'replicated' }],
    findings: [{ sizeBytes: 5 * GIB, stopped: ['shop_db'] }],
  });
});

test('a volume stays replicated if its service is scaled up, and is converted back without the line', async (t) => {
  const scaled = await plan(file('deploy: {replicas: 2}'), {}, true);
  t.deepEqual([scaled.conversions, [...scaled.names]], [[], ['shop_data']]);
  t.like(await plan(file('', '{}', ''), {}, true), {
    conversions: [{ Volume: 'shop_data', ConvertTo: 'local' }],
    findings: [{ code: 'replication-ended' }],
  });
});

test('a volume stays replicated if its service joins an availability group, until the file opts out', async (t) => {
  const member = 'x-availability-group: kv';
  const joined = await plan(file(member), {}, true);
  t.deepEqual([joined.conversions, joined.findings, [...joined.names]], [[], [], ['shop_data']]);
  t.like(await plan(file(member, '{x-replicate: false}'), {}, true), {
    conversions: [{ Volume: 'shop_data', ConvertTo: 'local' }],
    findings: [{ code: 'replication-ended' }],
  });
});

const ON_TWO_NODES = {
  Nodes: ['h1', 'h2'].map((ID) => ({ ID, Sources: { shop_data: 'present' } })),
};
for (const [why, text, responses] of [
  ['opted-out', file('', '{x-replicate: false}')],
  ['external', file('', '{external: true}')],
  ['driver', file('', '{driver_opts: {type: nfs}}')],
  ['availability-group', file('x-availability-group: kv')],
  ['several-tasks', file('deploy: {replicas: 2}', '{x-copies: per-node}')],
  ['pinned', file('deploy: {placement: {constraints: [node.hostname==h1]}}')],
  ['read-only', file().replace('/data]', '/data:ro]')],
  ['host-path', file().replace('[data:', '[/srv/db:')],
  ['unknown-copy', file(), { '/cluster/bind-sources': ON_TWO_NODES }],
] as const) {
  test(`the plan names a volume that stays unreplicated: ${why}`, async (t) => {
    const { steps, conversions, findings } = await plan(text, responses);
    t.like(findings, [{ code: 'not-replicated', why }]);
    t.deepEqual([...steps, ...conversions], []);
  });
}

for (const [text, responses, message] of [
  [file(), { '/nodes': NODES.slice(1) }, /requires 3 managers, and the cluster has 2/],
  [
    file(),
    { '/cluster/replication': [able('h1'), able('h2', 'no DRBD')] },
    /only one can\.\nh2: no DRBD/,
  ],
  [file('', '{x-replicate: {size: 10}}'), {}, /at least 64M/],
  [file('', '{x-replicate: {size: 2G, limit: 1G}}'), {}, /does not exceed the limit/],
] as const) {
  test(`the line is refused: ${message.source}`, async (t) => {
    await t.throwsAsync(async () => plan(text, responses), { message });
  });
}
