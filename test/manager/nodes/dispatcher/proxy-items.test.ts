import test from 'ava';
import { Store } from '../../../../manager/store/store.ts';
import { createAction, removeAction, updateAction } from '../../../../manager/store/tables.ts';
import type { TableName, Tables } from '../../../../manager/store/types.ts';
import {
  RouteCertificate,
  TaskState,
  UpdateStatus,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import { FEATURES } from '../../../../shared/version-gates/table.ts';
import { ManualClock } from '../../../support/manual-clock.ts';
import {
  clusterFixture,
  nodeFixture,
  secretFixture,
  serviceFixture,
  taskFixture,
} from '../../../support/objects.ts';
import fc from '../../../support/properties.ts';
import { applyDirect } from '../../../support/store.ts';
import { Agent, Manager } from './fan-out-cluster.ts';

const NODES = ['n0', 'n1', 'n2'];
const HASH = `$2y$05$${'a'.repeat(53)}`;

const nodeOf = (id: string, isEdge = true, hasConnected = true) => ({
  ...nodeFixture({ id, spec: { labels: { edge: String(isEdge) } } }),
  ...(!hasConnected && { description: undefined }),
});
const routed = (id: string, port: number, labels = {}) =>
  serviceFixture({
    id,
    spec: {
      name: id,
      labels:
        port === 0
          ? {}
          : { 'shoal.http.host': `${id}.test`, 'shoal.http.port': `${port}`, ...labels },
    },
  });

function setUp(limits = {}) {
  const store = new Store();
  const clock = new ManualClock();
  const manager = new Manager(store, clock, limits);
  const put = <K extends TableName>(table: K, object: Tables[K]) => {
    const stored = store.get(table, object.id);
    applyDirect(store, [
      stored ? updateAction(table, { ...object, meta: stored.meta }) : createAction(table, object),
    ]);
  };
  const remove = (table: TableName, id: string) => {
    if (store.get(table, id)) applyDirect(store, [removeAction(table, id)]);
  };
  put('cluster', clusterFixture({ id: 'c' }));
  for (const id of NODES) put('node', nodeOf(id));
  return { store, clock, manager, put, remove };
}

/** Returns the agent's items as strings, with the values that the tests change. */
function summaryOf({ items }: Agent): string[] {
  return Array.from(items, ([key, { item }]) => {
    if (item?.$case === 'routes') return `${key} ${item.value.routes[0]?.port}`;
    if (item?.$case === 'proxy')
      return `${key} ${item.value.httpsPort} ${item.value.constraints.length}`;
    return item?.$case === 'certificate' ? `${key} ${item.value.chainPem}` : key;
  }).sort();
}

const small = fc.nat(2);
const stepArbitrary = fc.oneof(
  fc.record({ service: small, port: small }),
  fc.record({ removed: small }),
  fc.record({ node: small, isEdge: fc.boolean(), hasConnected: fc.boolean() }),
  fc.record({ isConstrained: fc.boolean() }),
  fc.record({ host: small, chain: small, token: small }),
  fc.record({ read: small, isPartial: fc.boolean() }),
  fc.record({ connect: small }),
);

test('each proxy node converges to the current items, and other nodes have none', async (t) => {
  await fc.assert(
    fc.asyncProperty(fc.array(stepArbitrary, { maxLength: 60, size: 'max' }), async (steps) => {
      const { store, clock, manager, put, remove } = setUp({ minLogEntries: 1, chunkMaxBytes: 40 });
      const agents = NODES.map((id) => new Agent(id).connect(manager));
      const expected = (nodeId: string) => {
        const { spec, description } = store.get('node', nodeId) ?? {};
        const constraints = store.cluster()?.spec?.httpIngress?.constraints.length ?? 0;
        const routes = [...store.all('service')].flatMap(({ id, spec: service }) => {
          const port = service?.labels['shoal.http.port'];
          return port === undefined ? [] : `routes/${id} ${port}`;
        });
        const isSelected = constraints === 0 || spec?.labels.edge === 'true';
        if (routes.length === 0 || !isSelected || description === undefined) return [];
        const certificates = [...store.all('certificate')].flatMap(({ id, local, order }) => [
          `certificate/${id} ${local?.chainPem}`,
          ...(order ? [`challenge/${order.challenge?.token}`] : []),
        ]);
        return [`proxy/settings 443 ${constraints}`, ...routes, ...certificates].sort();
      };
      const check = async (agent: Agent) => {
        await clock.advance(20);
        agent.readAll();
        t.deepEqual(summaryOf(agent), expected(agent.nodeId));
        t.false(agent.session?.outbox.pending);
      };
      for (const step of steps) {
        if ('service' in step) put('service', routed(`s${step.service}`, step.port));
        else if ('removed' in step) remove('service', `s${step.removed}`);
        else if ('node' in step)
          put('node', nodeOf(`n${step.node}`, step.isEdge, step.hasConnected));
        else if ('isConstrained' in step) {
          const constraints = step.isConstrained ? ['node.labels.edge==true'] : [];
          put('cluster', clusterFixture({ id: 'c', spec: { httpIngress: { constraints } } }));
        } else if ('host' in step) {
          const id = `h${step.host}.test`;
          const challenge = { type: 'http-01', token: `t${step.host}${step.token}` };
          const fields = {
            id,
            local: { chainPem: `${step.chain}` },
            order: step.token ? { challenge } : undefined,
          };
          if (step.chain === 0) remove('certificate', id);
          else put('certificate', RouteCertificate.fromPartial(fields));
        } else if ('connect' in step) agents[step.connect]?.connect(manager);
        else if (step.isPartial) agents[step.read]?.read();
        else await check(agents[step.read] as Agent);
      }
      for (const agent of agents) await check(agent);
      await check(new Agent('n0').connect(new Manager(store, clock)));
    }),
    { numRuns: 150 },
  );
});

test('a change sends only its own item, and counts as pending until it is sent', async (t) => {
  const { clock, manager, put } = setUp();
  for (let i = 0; i < 200; i++) put('service', routed(`s${i}`, 80));
  const agent = new Agent('n0').connect(manager);
  agent.readAll();
  put('service', routed('s7', 81));
  t.true(agent.session?.outbox.pending);
  await clock.advance(20);
  agent.readAll();
  t.deepEqual(
    agent.message?.changes.map(({ key }) => key),
    ['routes/s7'],
  );
  put('service', routed('s7', 81, { team: 'shop' }));
  t.false(agent.session?.outbox.pending);
});

test('a route has the hashes of its secret, and holds requests during a planned gap', async (t) => {
  const { clock, manager, put, remove } = setUp();
  const service = routed('s', 80, { 'shoal.http.basic-auth': 'users' });
  const agent = new Agent('n0').connect(manager);
  const item = async () => {
    await clock.advance(20);
    agent.readAll();
    const { item: found } = agent.items.get('routes/s') ?? {};
    return found?.$case === 'routes'
      ? [found.value.routes[0]?.basicAuth?.hashes, found.value.hold]
      : [];
  };
  put('service', service);
  t.deepEqual(await item(), [{}, false]);
  put('secret', secretFixture({ spec: { name: 'users', data: Buffer.from(`ann:${HASH}`) } }));
  t.deepEqual(await item(), [{ ann: HASH }, false]);
  const endpoint = { ports: [], virtualIps: [{ networkId: 'ingress', address: '10.0.0.2/24' }] };
  const updateStatus = UpdateStatus.fromPartial({ state: 'updating' });
  put('service', { ...service, endpoint, updateStatus });
  t.deepEqual(await item(), [{ ann: HASH }, false]);
  const status = { state: TaskState.RUNNING, healthy: true };
  const desiredState = TaskState.SHUTDOWN;
  put('task', taskFixture({ serviceId: 's', nodeId: 'n1', slot: 1, desiredState, status }));
  t.deepEqual(await item(), [{ ann: HASH }, true]);
  remove('node', 'n1');
  t.deepEqual(await item(), [{ ann: HASH }, false]);
});

test('a node that serves no host names gets the internal routes, without ports or certificates', async (t) => {
  const { clock, manager, put, remove } = setUp();
  const constraints = ['node.labels.edge==true'];
  put('cluster', clusterFixture({ id: 'c', spec: { httpIngress: { constraints } } }));
  for (const id of ['n0', 'n1'])
    put('node', {
      ...nodeOf(id, id === 'n0'),
      description: nodeFixture({ description: { features: [...FEATURES] } }).description,
    });
  const agents = ['n0', 'n1'].map((id) => new Agent(id).connect(manager));
  const summaries = async () => {
    await clock.advance(20);
    for (const agent of agents) agent.readAll();
    return agents.map(summaryOf);
  };
  const labels = { 'shoal.http.internal': 'true' };
  put('service', serviceFixture({ id: 'api', spec: { name: 'api', labels } }));
  const internal = ['proxy/internal 0 0', 'routes/api/internal 80'];
  t.deepEqual(await summaries(), [internal, internal]);
  put('service', routed('web', 81));
  put(
    'certificate',
    RouteCertificate.fromPartial({ id: 'web.test', local: { chainPem: 'chain' } }),
  );
  const all = [
    'certificate/web.test chain',
    'proxy/settings 443 1',
    'routes/api 80',
    'routes/web 81',
  ];
  t.deepEqual(await summaries(), [all, internal]);
  remove('service', 'api');
  t.deepEqual((await summaries())[1], []);
});
