// Runs the client's connector against scripted daemons that have the real check of requests.
import { chmodSync, mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { daemonIdentity, withClusterCheck } from '../../../agent/api/engine/cluster-check.ts';
import { type Dispatch, engineDispatch } from '../../../agent/api/engine/dispatch.ts';
import { EngineServer } from '../../../agent/api/engine/io/server.ts';
import { swarmHeader } from '../../../agent/api/engine/routes/system.ts';
import type { LocalNodeStatus } from '../../../agent/api/engine/types.ts';
import { json } from '../../../agent/api/http/http.ts';
import { OtherClusterError } from '../../../cli/engine/cluster-tie.ts';
import { DaemonGoneError } from '../../../cli/engine/io/connection.ts';
import { Connector, type Failover } from '../../../cli/engine/io/connector.ts';
import {
  changeContext,
  readContext,
  removeContext,
  requireContext,
  writeContext,
} from '../../../cli/engine/io/contexts.ts';
import { destinationOf } from '../../../cli/engine/io/destination.ts';
import { Engine } from '../../../cli/engine/io/engine.ts';
import { findMarker, markerLine } from '../../../cli/engine/relay-protocol.ts';
import { identityHeaders } from '../../../shared/docker/api/identity.ts';
import { silentLog } from '../../../shared/log.ts';

type State = {
  cluster: string;
  node: string;
  managers: string[];
  isDrill?: boolean;
  isLocked?: boolean;
  /** Reports no identity, like Docker. */
  isAnonymous?: boolean;
  /** The status of `GET /nodes`. With 503, the cluster has no quorum. */
  listStatus?: number;
  onList?: () => Promise<unknown>;
};

const REFUSED = { instanceOf: OtherClusterError };
const member = (cluster: string, node: string, managers = [node]): State => ({
  cluster,
  node,
  managers,
});

function dispatchOf(state: State, requests: string[]): Dispatch {
  const localStatus = () =>
    ({
      localState: state.isLocked ? 'locked' : state.cluster ? 'active' : 'inactive',
      isManager: state.managers.includes(state.node),
      clusterId: state.cluster,
      isDrill: state.isDrill,
      nodeId: state.node,
      remoteManagers: state.isLocked ? [] : state.managers.map((nodeId) => ({ nodeId })),
    }) as unknown as LocalNodeStatus;
  const ping = () => ({
    ...json('OK'),
    headers: {
      Swarm: swarmHeader(localStatus()),
      ...(!state.isAnonymous && identityHeaders(daemonIdentity(localStatus()))),
    },
  });
  const info = () => ({
    NodeID: state.node,
    RemoteManagers: localStatus().remoteManagers.map(({ nodeId }) => ({ NodeID: nodeId })),
    ...(state.listStatus !== 503 && !state.isLocked && { Cluster: { ID: state.cluster } }),
  });
  const list = async () => {
    await state.onList?.();
    const node = { Spec: {}, Description: {}, Status: { State: 'ready' }, ManagerStatus: {} };
    return json(
      state.managers.map((ID) => ({ ...node, ID })),
      state.listStatus,
    );
  };
  const routes = engineDispatch([
    ['GET /_ping', ping],
    ['GET /info', () => json({ Swarm: info() })],
    ['GET /nodes', list],
    ['DELETE /services/{id}', () => json({})],
  ]);
  const logged: Dispatch = (request) => {
    requests.push(request.target.replace(/^\/v[\d.]+|\?.*/g, ''));
    return routes(request);
  };
  return withClusterCheck(logged, { localStatus });
}

async function setUp(t: ExecutionContext, ...states: State[]) {
  const directory = mkdtempSync(join(tmpdir(), 'shoal-guard-'));
  t.teardown(() => rmSync(directory, { recursive: true }));
  const requests = states.map((): string[] => []);
  const addresses: string[] = [];
  for (const [index, state] of states.entries()) {
    const socketPath = join(directory, `${index}.sock`);
    const dispatch = dispatchOf(state, requests[index] ?? []);
    const server = new EngineServer(dispatch, { socketPath, log: silentLog });
    await server.listen();
    t.teardown(() => server.close());
    addresses.push(`unix://${socketPath}`);
  }
  await writeContext('staging', addresses, directory);
  const warnings: string[] = [];
  const connect = (failover?: Failover) => {
    const client = { env: {}, directory, isHost: false };
    const destination = () => destinationOf({ context: 'staging' }, client);
    return new Engine(new Connector(destination, failover, (text) => warnings.push(text)));
  };
  const stored = () => requireContext('staging', directory);
  return {
    directory,
    addresses,
    requests,
    warnings,
    connect,
    stored,
    path: stored().tlsDirectory.replace(/\/tls\/(\w+)\/docker$/, '/meta/$1/meta.json'),
    remove: (engine = connect()) => engine.remove('/services/web'),
    removals: () => requests.map((paths) => paths.filter((one) => one === '/services/web').length),
  };
}

test('a context learns its cluster, and refuses a daemon that has joined another', async (t) => {
  const state = member('a', 'n1');
  const { connect, remove, removals, stored } = await setUp(t, state);
  const running = connect();
  await remove(running);
  t.is(stored().tie?.cluster, 'a');
  Object.assign(state, member('b', 'n2'));
  const message =
    /is for cluster a, but unix:\S+ belongs to another cluster \(b\).*--forget-cluster/s;
  for (const engine of [running, connect(), connect('never')])
    await t.throwsAsync(remove(engine), { ...REFUSED, message });
  t.deepEqual(removals(), [1]);
});

test('a daemon is checked without a quorum and while it is locked', async (t) => {
  const state = member('a', 'n1');
  const { remove, removals } = await setUp(t, state);
  await remove();
  for (const outage of [{ listStatus: 503 }, { isLocked: true }]) {
    Object.assign(state, member('a', 'n1'), outage);
    await remove();
    Object.assign(state, member('b', 'n2'));
    await t.throwsAsync(remove(), REFUSED);
  }
  t.deepEqual(removals(), [3]);
});

test('a context with a cluster refuses a daemon that reports none', async (t) => {
  const state = member('a', 'n1');
  const { remove, removals } = await setUp(t, state);
  await remove();
  state.isAnonymous = true;
  await t.throwsAsync(remove(), { message: /does not report its cluster/ });
  t.deepEqual(removals(), [1]);
});

test('a context that is up to date costs one ping, and no write', async (t) => {
  const { remove, requests, path } = await setUp(t, member('a', 'n1'));
  await remove();
  const { ino } = statSync(path);
  requests[0]?.splice(0);
  await remove();
  t.deepEqual([requests[0], statSync(path).ino], [['/_ping', '/services/web'], ino]);
});

test('a context accepts an empty server and its restored cluster, but not a drill', async (t) => {
  const state = member('a', 'n1');
  const { remove, stored } = await setUp(t, state);
  for (const next of [{}, member('', '', []), member('a', 'n2')]) {
    Object.assign(state, next);
    await remove();
  }
  t.deepEqual(stored().tie?.managerIds, ['n2']);
  state.isDrill = true;
  await t.throwsAsync(remove(), REFUSED);
});

test('a command skips a reused server, and the context loses its address', async (t) => {
  const states = ['n1', 'n2'].map((node) => member('a', node, ['n1', 'n2']));
  const { addresses, connect, remove, removals, stored } = await setUp(t, ...states);
  const waiting = connect('any-time');
  await remove(waiting);
  Object.assign(states[0] ?? {}, member('b', 'n3'));
  await t.throwsAsync(remove(waiting), { instanceOf: DaemonGoneError });
  await remove(waiting);
  await t.throwsAsync(remove(connect('never')), REFUSED);
  await remove();
  t.deepEqual([removals(), stored().managers], [[1, 2], addresses.slice(1)]);
});

test('a context without a cluster is refused if its managers are in two clusters', async (t) => {
  const { remove, removals, stored } = await setUp(t, member('b', 'n3'), member('a', 'n2'));
  await t.throwsAsync(remove(), { ...REFUSED, message: /managers of two clusters/ });
  t.deepEqual([removals(), stored().tie], [[0, 0], undefined]);
});

test('a user who cannot list the nodes learns the cluster, and does not ask again', async (t) => {
  const { remove, requests, stored } = await setUp(t, { ...member('a', 'n1'), listStatus: 403 });
  await remove();
  await remove();
  t.is(stored().tie?.cluster, 'a');
  t.is(requests[0]?.filter((path) => path === '/nodes').length, 1);
});

test('a read-only context works, and stays unchanged', async (t) => {
  const { remove, path, warnings } = await setUp(t, member('a', 'n1'));
  chmodSync(path, 0o444);
  const before = readFileSync(path, 'utf8');
  await remove();
  t.is(readFileSync(path, 'utf8'), before);
  t.regex(warnings.join(), /is read-only/);
});

test('learning does not undo a concurrent update or removal of the context', async (t) => {
  const state = member('a', 'n1');
  const { addresses, directory, remove, stored } = await setUp(t, state);
  state.onList = () => writeContext('staging', ['ssh://other'], directory);
  await remove();
  t.like(stored(), { managers: ['ssh://other'], tie: undefined });
  await writeContext('staging', addresses, directory);
  state.onList = () => removeContext('staging', directory);
  await remove();
  t.is(readContext('staging', directory), undefined);
});

test("changeContext() keeps another process's change and the file's mode", async (t) => {
  const { directory, path, stored } = await setUp(t, member('a', 'n1'));
  chmodSync(path, 0o644);
  const concurrent = [readFileSync(path, 'utf8').replaceAll('0.sock', 'new.sock')];
  const add = ({ managers }: { managers: readonly string[] }) => {
    for (const text of concurrent.splice(0)) writeFileSync(path, text);
    return { managers: [...managers, 'ssh://h2'], tie: undefined };
  };
  await changeContext('staging', add, directory);
  t.regex(stored().managers.join(), /new\.sock,ssh:\/\/h2$/);
  t.is(statSync(path).mode & 0o777, 0o644);
});

test('a context keeps its cluster as long as it keeps one of its addresses', async (t) => {
  const { addresses, directory, remove, stored } = await setUp(t, member('a', 'n1'));
  await remove();
  await writeContext('staging', ['ssh://h2', ...addresses], directory);
  t.is(stored().tie?.cluster, 'a');
  await writeContext('staging', ['ssh://h3'], directory);
  t.is(stored().tie, undefined);
});

for (const [count, cluster] of [
  [1, 'b'],
  [2, 'a'],
] as const) {
  test(`a cluster that a command creates on an empty server, with ${count} addresses`, async (t) => {
    const nodes = ['n1', 'n2'].slice(0, count);
    const states = nodes.map((node) => member('a', node, nodes));
    const { connect, remove, stored } = await setUp(t, ...states);
    await remove();
    Object.assign(states[0] ?? {}, member('', '', []));
    const engine = connect('never');
    await remove(engine);
    Object.assign(states[0] ?? {}, member('b', 'n3'));
    await engine.adoptCluster();
    await remove(engine);
    t.is(stored().tie?.cluster, cluster);
  });
}

test('a context follows a recovery that replaces its empty cluster', async (t) => {
  const states = ['n1', 'n2'].map((node) => member('empty', node, ['n1', 'n2']));
  const { connect, remove, stored } = await setUp(t, ...states);
  await remove();
  const engine = connect('never');
  await remove(engine);
  Object.assign(states[0] ?? {}, member('', '', []));
  await engine.adoptCluster();
  Object.assign(states[0] ?? {}, member('restored', 'n3'));
  await remove(engine);
  await engine.adoptCluster();
  t.is(stored().tie?.cluster, 'restored');
});

test('the marker of the relay has the identity', (t) => {
  for (const identity of [{ cluster: 'a', nodeId: 'n1', managerIds: ['n1', 'n2'] }, undefined]) {
    const greeting = { swarmState: 'active/manager', identity };
    const output = `profile${markerLine(greeting)}`;
    t.deepEqual(findMarker(`${output}data`), { greeting, end: output.length });
  }
});
