// Forwards a port from a client process through a manager to another node, with the real shoal-port-link. Requires root.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { buffer, text } from 'node:stream/consumers';
import test, { type ExecutionContext } from 'ava';
import { engineDispatch } from '../../../agent/api/engine/dispatch.ts';
import { EngineServer } from '../../../agent/api/engine/io/server.ts';
import { portRoutes } from '../../../agent/api/engine/routes/ports.ts';
import type { Route } from '../../../agent/api/http/router.ts';
import { RemoteTaskHosts } from '../../../agent/api/relay/io/task-hosts.ts';
import { TaskServer } from '../../../agent/api/relay/io/task-server.ts';
import { toRelayedCall } from '../../../agent/api/relay/relayed-routes.ts';
import { linkToPort } from '../../../agent/containers/runtime/io/port-link.ts';
import type { Container, Runtime } from '../../../agent/containers/runtime/types.ts';
import { PeerServer } from '../../../agent/image/peers/io/peer-server.ts';
import { TaskContainer } from '../../../shared/gen/shoal/v1/control.ts';
import { systemClock as clock } from '../../../shared/io/system.ts';
import { silentLog as log } from '../../../shared/log.ts';
import { IdentityHolder } from '../../../shared/pki/identity.ts';
import { createRootCa } from '../../../shared/pki/io/x509.ts';
import { TASKS_PROTOCOL } from '../../../shared/rpc/tasks-protocol.ts';
import { sanitized } from '../../support/c-programs.ts';
import { issueIdentity } from '../../support/identity.ts';
import { partialFake } from '../../support/partial-fake.ts';

const PROGRAM = await sanitized('shoal-port-link');
const CLIENT = `
  const { Engine } = await import('${import.meta.resolve('../../../cli/engine/io/engine.ts')}');
  const { forwardPort } = await import('${import.meta.resolve('../../../cli/task/io/forward-port.ts')}');
  const [address, remote] = process.argv.slice(1);
  const find = async () => ({ id: 'c1', name: 'web' });
  console.log((await forwardPort(new Engine(address), { address: '127.0.0.1', local: 0, remote, find })).at);`;

const container = { config: { id: 'c1' }, state: { status: 'running', pid: process.pid } };
const LOCAL_ROUTES = portRoutes({
  runtime: partialFake<Runtime>({ list: async () => [container as Container] }),
  linkToPort: (pid, port) => linkToPort(PROGRAM, pid, port),
});

async function relayedRoutes(t: ExecutionContext): Promise<Route[]> {
  const root = createRootCa();
  const tasks = new TaskServer(log);
  tasks.open(engineDispatch(LOCAL_ROUTES));
  const node = new PeerServer({
    identity: new IdentityHolder(issueIdentity(root, 'n2', 'worker')),
    images: partialFake({}),
    desk: partialFake({}),
    signatures: async () => [],
    finder: () => undefined,
    isManager: () => true,
    managers: { protocols: [TASKS_PROTOCOL], accept: (socket) => tasks.accept(socket) },
    clock,
    log,
  });
  await node.listen('127.0.0.1', 0);
  t.teardown(() => tasks.close().then(() => node.close()));
  const manager = new IdentityHolder(issueIdentity(root, 'n1', 'manager'));
  const hosts = new RemoteTaskHosts(() => manager);
  const location = TaskContainer.fromPartial({ nodeId: 'n2', address: `127.0.0.1:${node.port}` });
  return LOCAL_ROUTES.map(([pattern]) => [
    pattern,
    (call) => hosts.send(location, toRelayedCall(call, pattern, call.path, undefined)),
  ]);
}

/** Returns the two ends of a forwarded connection. */
async function forwarded(t: ExecutionContext, routes: Route[]) {
  const accepted = Promise.withResolvers<Socket>();
  const server = createServer({ allowHalfOpen: true }, accepted.resolve).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const directory = mkdtempSync(join(tmpdir(), 'shoal-forward-'));
  const socketPath = join(directory, 'sock');
  const daemon = new EngineServer(engineDispatch(routes), { socketPath, log });
  await daemon.listen();
  const remote = String((server.address() as AddressInfo).port);
  const child = spawn(process.execPath, ['-e', CLIENT, `unix://${socketPath}`, remote]);
  t.teardown(async () => {
    child.kill();
    server.close();
    await daemon.close();
    rmSync(directory, { recursive: true });
  });
  const port = Number(String(await once(child.stdout, 'data')).split(':')[1]);
  const client = connect({ host: '127.0.0.1', port, allowHalfOpen: true });
  t.teardown(() => client.destroy());
  return { client, server: await accepted.promise };
}

for (const [where, routesOf] of [
  ['this node', async () => LOCAL_ROUTES],
  ['another node', relayedRoutes],
] as const) {
  test(`a client can send to a task on ${where} after the server's half-close`, async (t) => {
    const { client, server } = await forwarded(t, await routesOf(t));
    server.end('hello');
    t.is(await text(client.iterator({ destroyOnReturn: false })), 'hello');
    client.end(Buffer.alloc(5_000_000));
    t.is((await buffer(server)).length, 5_000_000);
  });

  test(`a client's writes fail after a server on ${where} has disconnected`, async (t) => {
    const { client, server } = await forwarded(t, await routesOf(t));
    server.destroy();
    const writing = setInterval(() => client.write('anybody?'), 20);
    t.teardown(() => clearInterval(writing));
    t.truthy(await new Promise((resolve) => client.resume().once('error', resolve)));
  });
}
