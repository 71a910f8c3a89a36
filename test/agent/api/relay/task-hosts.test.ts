// Tests who is allowed to reach a task and how data is relayed, using two hosts on loopback with cluster certificates.

import { randomBytes } from 'node:crypto';
import test, { type ExecutionContext } from 'ava';
import { engineDispatch } from '../../../../agent/api/engine/dispatch.ts';
import { type Duplex, HttpError, json, type Reply } from '../../../../agent/api/http/http.ts';
import type { Route } from '../../../../agent/api/http/router.ts';
import { RemoteTaskHosts } from '../../../../agent/api/relay/io/task-hosts.ts';
import { TaskServer } from '../../../../agent/api/relay/io/task-server.ts';
import type { RelayedCall } from '../../../../agent/api/relay/relayed-routes.ts';
import { PeerServer } from '../../../../agent/image/peers/io/peer-server.ts';
import { PeerRequestHandler } from '../../../../agent/image/peers/request-handler.ts';
import type { SharedImages } from '../../../../agent/image/peers/types.ts';
import { SOCKET_CALLER } from '../../../../shared/access/caller.ts';
import { isShoalError } from '../../../../shared/errors.ts';
import type { TaskContainer } from '../../../../shared/gen/shoal/v1/control.ts';
import { systemClock } from '../../../../shared/io/system.ts';
import { silentLog } from '../../../../shared/log.ts';
import { IdentityHolder, type TlsIdentity } from '../../../../shared/pki/identity.ts';
import { createRootCa } from '../../../../shared/pki/io/x509.ts';
import { TASKS_PROTOCOL } from '../../../../shared/rpc/tasks-protocol.ts';
import { issueIdentity } from '../../../support/identity.ts';

const root = createRootCa();
const manager = issueIdentity(root, 'manager', 'manager');
const former = issueIdentity(root, 'former', 'manager');
const worker = issueIdentity(root, 'worker', 'worker');
const other = issueIdentity(root, 'other', 'worker');
const stranger = issueIdentity(createRootCa(), 'manager', 'manager');

const images: SharedImages = {
  sizeOf: async () => undefined,
  async *read() {
    yield* [];
  },
  transfer: () => undefined,
  named: async () => undefined,
};

let uploadEnded: (how: string) => void = () => undefined;

const ROUTES: Route[] = [
  [
    'PUT /watched',
    async (call) => {
      await bytesOf(call.body()).then(
        () => uploadEnded('whole'),
        () => uploadEnded('broken off'),
      );
      return json({});
    },
  ],
  ['GET /who', ({ caller }) => json(caller)],
  ['PUT /refused', () => json({ message: 'no such folder' }, 404)],
  ['PUT /length', async (call) => json({ length: (await bytesOf(call.body())).length })],
  [
    'POST /echo',
    async (call) => {
      const { begin } = (await call.json()) as { begin: string };
      return {
        kind: 'hijack',
        contentType: 'text/x-echo',
        run: async (duplex) => {
          await duplex.write(Buffer.from(begin));
          for await (const data of duplex.input()) await duplex.write(data);
          await duplex.write(Buffer.from('end'));
        },
      };
    },
  ],
];

type Host = Readonly<{ place: TaskContainer; server: PeerServer }>;

/** Starts a host. With `refusesCalls`, it does not serve the protocol for relayed calls. */
async function start(t: ExecutionContext, refusesCalls = false): Promise<Host> {
  const tasks = new TaskServer(silentLog);
  tasks.open(engineDispatch(ROUTES));
  const accept = (socket: Parameters<typeof tasks.accept>[0]) => tasks.accept(socket);
  const server = new PeerServer({
    identity: new IdentityHolder(other),
    images,
    signatures: async () => [],
    finder: () => undefined,
    desk: new PeerRequestHandler({ images, finder: () => undefined, clock: systemClock }),
    isManager: (nodeId) => nodeId === 'manager',
    ...(!refusesCalls && { managers: { protocols: [TASKS_PROTOCOL], accept } }),
    clock: systemClock,
    log: silentLog,
  });
  await server.listen('127.0.0.1', 0);
  t.teardown(async () => {
    await tasks.close();
    await server.close();
  });
  const address = `127.0.0.1:${server.port}`;
  return { place: { containerId: 'c', nodeId: 'other', nodeName: 'h2', address }, server };
}

const by = (identity: TlsIdentity) => new RemoteTaskHosts(() => new IdentityHolder(identity));

const call = (fields: Partial<RelayedCall>): RelayedCall => ({
  caller: SOCKET_CALLER,
  method: 'GET',
  target: '/v1.44/who',
  body: undefined,
  isStream: false,
  signal: new AbortController().signal,
  ...fields,
});

async function bytesOf(chunks: AsyncIterable<Uint8Array | string>): Promise<Buffer> {
  const parts: Buffer[] = [];
  for await (const chunk of chunks) parts.push(Buffer.from(chunk));
  return Buffer.concat(parts);
}

async function jsonOf(reply: Reply): Promise<unknown> {
  if (reply.kind !== 'stream') throw new Error(`an answer of the kind ${reply.kind}`);
  return JSON.parse((await bytesOf(reply.chunks)).toString());
}

test("a host accepts a manager's request with the identity of the original caller", async (t) => {
  const { place } = await start(t);
  t.like(await jsonOf(await by(manager).send(place, call({}))), { name: 'root', way: 'socket' });
  const ann = { ...SOCKET_CALLER, name: 'ann', way: 'session', from: '10.9.9.9' } as const;
  t.like(await jsonOf(await by(manager).send(place, call({ caller: ann }))), {
    name: 'ann',
    from: '10.9.9.9',
  });
});

for (const [who, identity] of Object.entries({ worker, former, stranger })) {
  test(`a host rejects a peer that is not a manager of its cluster: ${who}`, async (t) => {
    const { place } = await start(t);
    const error = await t.throwsAsync(() => by(identity).send(place, call({})));
    t.true(isShoalError(error, 'unavailable') || isShoalError(error, 'unimplemented'));
  });
}

test('the error for an unreachable host names the host and the reason', async (t) => {
  const { place } = await start(t);
  const refusal = (at: Partial<TaskContainer>) =>
    t.throwsAsync(() => by(manager).send({ ...place, ...at }, call({})));
  t.regex((await refusal({ address: '' })).message, /^cannot reach node h2: the node is down/);
  t.regex((await refusal({ address: '127.0.0.1:1' })).message, /ECONNREFUSED/);
  t.regex((await refusal({ nodeId: 'another' })).message, /a different node is listening at 127/);
  const other = await start(t, true);
  const error = await t.throwsAsync(() => by(manager).send(other.place, call({})));
  t.true(isShoalError(error, 'unimplemented'));
  t.regex(error.message, /^node h2 does not serve the protocol/);
});

test('relayed files are streamed', async (t) => {
  const { place } = await start(t);
  const body = async function* () {
    for (let part = 0; part < 50; part += 1) yield Buffer.alloc(100_000);
  };
  const reply = await by(manager).send(place, call({ method: 'PUT', target: '/length', body }));
  t.deepEqual(await jsonOf(reply), { length: 5_000_000 });
});

test('an interrupted file transfer does not appear complete', async (t) => {
  const { place } = await start(t);
  const ended = new Promise<string>((resolve) => {
    uploadEnded = resolve;
  });
  const body = async function* () {
    yield Buffer.alloc(100_000);
    await new Promise((resolve) => setTimeout(resolve, 50));
    throw new Error('the client went away');
  };
  const sent = by(manager).send(place, call({ method: 'PUT', target: '/watched', body }));
  await t.throwsAsync(sent, { message: /the client went away/ });
  t.is(await ended, 'broken off');
});

test('a relayed stream is bidirectional and continues after the input ends', async (t) => {
  const { place } = await start(t);
  const body = JSON.stringify({ begin: 'begin' });
  const echo = call({ method: 'POST', target: '/echo', body, isStream: true });
  const reply = await by(manager).send(place, echo);
  if (reply.kind !== 'hijack') return t.fail(reply.kind);
  t.is(reply.contentType, 'text/x-echo');
  const sent = randomBytes(3_000_000);
  const back: Uint8Array[] = [];
  const client: Duplex = {
    async *input() {
      for (let at = 0; at < sent.length; at += 100_000) yield sent.subarray(at, at + 100_000);
    },
    write: async (data) => void back.push(data),
  };
  await reply.run(client);
  t.true(
    Buffer.concat(back).equals(Buffer.concat([Buffer.from('begin'), sent, Buffer.from('end')])),
  );
  return undefined;
});

test('a client disconnect closes the relayed connection', async (t) => {
  const { place } = await start(t);
  const gone = new AbortController();
  const body = JSON.stringify({ begin: '' });
  const echo = call({ method: 'POST', target: '/echo', body, isStream: true, signal: gone.signal });
  const reply = await by(manager).send(place, echo);
  if (reply.kind !== 'hijack') return t.fail(reply.kind);
  const run = reply.run({
    async *input() {
      await new Promise(() => undefined);
      yield* [];
    },
    write: async () => undefined,
  });
  gone.abort(new Error('the client went away'));
  await t.notThrowsAsync(run);
  return undefined;
});

test('a host that leaves its cluster closes the streams of managers', async (t) => {
  const { place, server } = await start(t);
  const body = JSON.stringify({ begin: 'begin' });
  const echo = call({ method: 'POST', target: '/echo', body, isStream: true });
  const reply = await by(manager).send(place, echo);
  if (reply.kind !== 'hijack') return t.fail(reply.kind);
  const run = reply.run({
    async *input() {
      await new Promise(() => undefined);
      yield* [];
    },
    write: async () => undefined,
  });
  await server.close();
  await t.notThrowsAsync(Promise.allSettled([run]), 'the stream ends, with or without an error');
  return undefined;
});

test("an upload that the host rejects early fails with the host's error", async (t) => {
  const { place } = await start(t);
  const body = async function* () {
    for (let part = 0; part < 500; part += 1) yield Buffer.alloc(100_000);
  };
  for (let round = 0; round < 5; round += 1) {
    const reply = await by(manager).send(place, call({ method: 'PUT', target: '/refused', body }));
    t.like(reply, { status: 404 });
    t.deepEqual(await jsonOf(reply), { message: 'no such folder' });
  }
});

test("an interrupted upload fails with the client's error, not a host error", async (t) => {
  const { place } = await start(t);
  const body = async function* () {
    yield Buffer.alloc(100_000);
    throw new HttpError(408, 'the body stands still');
  };
  const sending = by(manager).send(place, call({ method: 'PUT', target: '/length', body }));
  t.like(await t.throwsAsync(sending), { status: 408 });
});

test('nothing is relayed for a client that has already disconnected', async (t) => {
  const { place } = await start(t);
  const signal = AbortSignal.abort(new Error('the client went away'));
  const error = await t.throwsAsync(() => by(manager).send(place, call({ signal })));
  t.is(error.message, 'the client went away');
});
