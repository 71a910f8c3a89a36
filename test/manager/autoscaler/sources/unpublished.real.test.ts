// Reads real servers through a node's server for managers. A TCP connection on loopback replaces the container's port.
import { once } from 'node:events';
import { readFileSync, rmSync } from 'node:fs';
import * as http from 'node:http';
import * as https from 'node:https';
import { type AddressInfo, connect } from 'node:net';
import type { TLSSocket } from 'node:tls';
import test, { type ExecutionContext } from 'ava';
import { engineDispatch } from '../../../../agent/api/engine/dispatch.ts';
import { portRoutes } from '../../../../agent/api/engine/routes/ports.ts';
import { TaskServer } from '../../../../agent/api/relay/io/task-server.ts';
import type { Container, Runtime } from '../../../../agent/containers/runtime/types.ts';
import { PeerServer } from '../../../../agent/image/peers/io/peer-server.ts';
import { Connections } from '../../../../manager/autoscaler/sources/connections.ts';
import { httpSource } from '../../../../manager/autoscaler/sources/io/http.ts';
import { natsSource } from '../../../../manager/autoscaler/sources/io/nats.ts';
import { redisSource } from '../../../../manager/autoscaler/sources/io/redis.ts';
import type { Source } from '../../../../manager/autoscaler/sources/poller.ts';
import { dialerDeps } from '../../../../manager/integrations/outbound/io/dialer.ts';
import { SourceDialer } from '../../../../manager/integrations/outbound/io/source-dialer.ts';
import { taskPortClient } from '../../../../manager/integrations/outbound/io/task-port.ts';
import { ShoalError } from '../../../../shared/errors.ts';
import {
  HttpMetric,
  NatsMetric,
  RedisListMetric,
} from '../../../../shared/gen/shoal/v1/autoscale.ts';
import { NodeState, TaskState } from '../../../../shared/gen/shoal/v1/objects.ts';
import { systemClock as clock } from '../../../../shared/io/system.ts';
import { silentLog as log } from '../../../../shared/log.ts';
import { IdentityHolder } from '../../../../shared/pki/identity.ts';
import { createRootCa } from '../../../../shared/pki/io/x509.ts';
import { TASKS_PROTOCOL } from '../../../../shared/rpc/tasks-protocol.ts';
import { issueIdentity } from '../../../support/identity.ts';
import {
  networkFixture,
  nodeFixture,
  secretFixture,
  serviceFixture,
  taskOf,
} from '../../../support/objects.ts';
import { partialFake } from '../../../support/partial-fake.ts';
import { storeFixture } from '../../../support/store.ts';
import { soon, TestServer, testCertificate } from './support/servers.ts';
import { failure, read } from './support/sources.ts';

const root = createRootCa();
const files = testCertificate('queue');
test.after.always(() => rmSync(files.dir, { recursive: true }));
const TLS = { caSecret: 'ca' };

/** Starts a node whose container number N forwards every port to `ports[N]`, or refuses connections if that is 0. */
async function startNode(t: ExecutionContext, ports: readonly number[]) {
  const links = { open: 0, total: 0 };
  const list = async () =>
    ports.map(
      (_, pid) => ({ config: { id: `${pid}` }, state: { status: 'running', pid } }) as Container,
    );
  const linkToPort = async (pid: number, port: number) => {
    if (!ports[pid]) throw new ShoalError('failed-precondition', `cannot connect to port ${port}`);
    const socket = connect(ports[pid], '127.0.0.1').once('close', () => links.open--);
    const closed = new Promise<void>((resolve) => socket.once('close', () => resolve()));
    links.open++;
    links.total++;
    return {
      output: () => socket,
      write: async (data: Uint8Array) => void socket.write(data),
      end: () => void socket.end(),
      wait: () => closed,
      close: () => void socket.destroy(),
    };
  };
  const tasks = new TaskServer(log);
  tasks.open(engineDispatch(portRoutes({ runtime: partialFake<Runtime>({ list }), linkToPort })));
  const accept = (socket: TLSSocket) => tasks.accept(socket);
  const server = new PeerServer({
    identity: new IdentityHolder(issueIdentity(root, 'n2', 'worker')),
    images: partialFake({}),
    desk: partialFake({}),
    signatures: async () => [],
    finder: () => undefined,
    isManager: () => true,
    managers: { protocols: [TASKS_PROTOCOL], accept },
    clock,
    log,
  });
  await server.listen('127.0.0.1', 0);
  t.teardown(() => tasks.close().then(() => server.close()));
  return { port: server.port, links };
}

/** Returns the dialer of a service without tasks. Task number N of the service `queue` has the address 10.0.1.N. */
async function setUp(t: ExecutionContext, ports: readonly number[]) {
  const { port, links } = await startNode(t, ports);
  const task = { networks: [{ target: 'net' }] };
  const worker = serviceFixture({ spec: { name: 'worker', task } });
  const queue = serviceFixture({ spec: { name: 'queue', task } });
  const { store } = await storeFixture({
    network: [networkFixture({ id: 'net' })],
    service: [worker, queue],
    secret: [secretFixture({ spec: { name: 'ca', data: readFileSync(files.ca) } })],
    node: [
      nodeFixture({
        id: 'n2',
        description: { hostname: 'h2', imagePort: port },
        status: { state: NodeState.READY, address: '127.0.0.1' },
      }),
    ],
    task: ports.map((_, i) =>
      taskOf(queue, {
        id: `task${i}`,
        nodeId: 'n2',
        status: { state: TaskState.RUNNING, healthy: true, container: { containerId: `${i}` } },
        networks: [{ networkId: 'net', addresses: [`10.0.1.${i}/24`] }],
      }),
    ),
  });
  const openTaskPort = taskPortClient(
    new IdentityHolder(issueIdentity(root, 'n1', 'manager')),
    clock,
  );
  const dialer = new SourceDialer({ ...dialerDeps(store, clock), store, openTaskPort }, worker.id);
  const closing = (source: Source) => {
    t.teardown(() => source.close());
    return source;
  };
  return {
    links,
    dialer,
    http: (url: string, auth = {}) =>
      closing(httpSource(HttpMetric.fromPartial({ url, auth }), dialer, new Connections())),
    redis: (address: string, auth = {}) =>
      closing(
        redisSource(
          RedisListMetric.fromPartial({ address, key: 'jobs', auth }),
          dialer,
          new Connections(),
        ),
      ),
    nats: (url: string, auth = {}) =>
      closing(
        natsSource(
          NatsMetric.fromPartial({ url, stream: 'S', consumer: 'C', auth }),
          dialer,
          new Connections(),
          clock,
          20_000,
        ),
      ),
  };
}

async function serve(t: ExecutionContext, value: number, isTls = false): Promise<number> {
  const answer: http.RequestListener = (_, response) => response.end(String(value));
  const keys = { cert: readFileSync(files.cert), key: readFileSync(files.key) };
  const server = isTls ? https.createServer(keys, answer) : http.createServer(answer);
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.teardown(() => void server.close().closeAllConnections());
  return (server.address() as AddressInfo).port;
}

async function portOf(t: ExecutionContext, starting: Promise<TestServer>): Promise<number> {
  const server = await starting;
  t.teardown(() => server.remove());
  return server.port;
}

test.serial('HTTP reuses one tunnel, and closes it with the source', async (t) => {
  const the = await setUp(t, [await serve(t, 15), await serve(t, 99)]);
  const source = the.http('http://queue:8080/depth');
  t.deepEqual([await read(source), await read(source), the.links.total], [15, 15, 1]);
  source.close();
  await soon(() => the.links.open === 0);
});

test.serial('HTTPS verifies the certificate inside the tunnel', async (t) => {
  const the = await setUp(t, [await serve(t, 7, true)]);
  t.is(await read(the.http('https://queue/', TLS)), 7);
  t.regex(await failure(the.http('https://queue/')), /unknown authority/);
});

test.serial('Redis is read with and without TLS', async (t) => {
  const plain = await setUp(t, [await portOf(t, TestServer.redis())]);
  const source = plain.redis('queue:6379');
  t.deepEqual([await read(source), await read(source), plain.links.total], [0, 0, 1]);
  source.close();
  await soon(() => plain.links.open === 0);

  const flags = ['--port', '0', '--tls-port', 'PORT', '--tls-auth-clients', 'no'];
  const keys = ['--tls-cert-file', files.cert, '--tls-key-file', files.key];
  const secure = await setUp(t, [await portOf(t, TestServer.redis(...flags, ...keys))]);
  t.regex(await failure(secure.redis('rediss://queue')), /unknown authority/);
  await soon(() => secure.links.open === 0);
  t.is(await read(secure.redis('queue', TLS)), 0);
});

test.serial('NATS is read with and without TLS', async (t) => {
  const plain = await setUp(t, [await portOf(t, TestServer.nats())]);
  const source = plain.nats('nats://queue');
  t.regex(await failure(source), /stream not found/);
  source.close();
  await soon(() => plain.links.open === 0);

  const flags = ['--tls', '--tlscert', files.cert, '--tlskey', files.key];
  const secure = await setUp(t, [await portOf(t, TestServer.nats(...flags))]);
  t.regex(await failure(secure.nats('tls://queue')), /certificate/);
  await soon(() => secure.links.open === 0);
  t.regex(await failure(secure.nats('tls://queue', TLS)), /stream not found/);
});

test.serial('after a failure, the next read uses another task', async (t) => {
  const the = await setUp(t, [0, await serve(t, 4)]);
  const source = the.http('http://queue:8080/');
  t.is(await failure(source), 'queue:8080: node h2: cannot connect to port 8080');
  t.deepEqual([await read(source), await read(source)], [4, 4]);
});

test.serial('an overlay address is used only if a service has returned it', async (t) => {
  const { dialer } = await setUp(t, [0, 0]);
  const master = { host: '10.0.1.1', port: 6379 };
  t.like(await dialer.resolve(master, { host: 'queue', port: 26_379 }), { host: '1', port: 6379 });
  for (const sentinel of [undefined, master, { host: 'sentinel.example', port: 26_379 }]) {
    t.deepEqual(await dialer.resolve(master, sentinel), { ...master, serverName: master.host });
  }
});

test.serial('errors name a source without tasks', async (t) => {
  t.regex(await failure((await setUp(t, [])).redis('queue')), /queue has no running, healthy task/);
});
