import { connect } from 'node:net';
import { connect as connectTls } from 'node:tls';
import { Metadata, type MethodDefinition, type ServiceError } from '@grpc/grpc-js';
import test, { type ExecutionContext } from 'ava';
import { managerLink } from '../../../../agent/cluster/session/io/manager-link.ts';
import {
  ACCESS,
  type CallerKind,
  type MethodPath,
} from '../../../../manager/server/rpc/authorization.ts';
import type { Store } from '../../../../manager/store/store.ts';
import { createAction, removeAction, updateAction } from '../../../../manager/store/tables.ts';
import { isShoalError, messageOf } from '../../../../shared/errors.ts';
import { AccessService } from '../../../../shared/gen/shoal/v1/access.ts';
import { CertificateAuthorityService } from '../../../../shared/gen/shoal/v1/ca.ts';
import { ControlService, WatchRequest } from '../../../../shared/gen/shoal/v1/control.ts';
import { DispatcherService } from '../../../../shared/gen/shoal/v1/dispatcher.ts';
import { LogPublication } from '../../../../shared/gen/shoal/v1/logs.ts';
import { NodeRole } from '../../../../shared/gen/shoal/v1/objects.ts';
import { PeerService } from '../../../../shared/gen/shoal/v1/peer.ts';
import { IdentityHolder } from '../../../../shared/pki/identity.ts';
import { keyDigest } from '../../../../shared/pki/io/trust.ts';
import {
  createKeyAndCsr,
  createRootCa,
  parseCertificate,
  rootDigest,
} from '../../../../shared/pki/io/x509.ts';
import { formatJoinToken } from '../../../../shared/pki/join-token.ts';
import {
  type Channel,
  clusterCredentials,
  clusterRootCredentials,
  localCredentials,
  openChannel,
  serverStream,
  unary,
} from '../../../../shared/rpc/io/client.ts';
import { clusterLink, parseTarget } from '../../../../shared/rpc/io/cluster-listener.ts';
import { LinkClient } from '../../../../shared/rpc/io/link-client.ts';
import { linkPathOf } from '../../../../shared/rpc/io/link-socket.ts';
import { RpcServer } from '../../../../shared/rpc/io/server.ts';
import { issueIdentity } from '../../../support/identity.ts';
import { JOIN_SECRETS, startManager as startAnyManager } from '../../../support/manager.ts';
import { nodeFixture } from '../../../support/objects.ts';

const CLUSTER = 'c'.repeat(25);
const SELF = 'self'.padEnd(25, '0');
const MANAGER = 'manager'.padEnd(25, '0');
const WORKER = 'worker'.padEnd(25, '0');
const DEMOTED = 'demoted'.padEnd(25, '0');
const REMOVED = 'removed'.padEnd(25, '0');
const _HOUR_MS = 3_600_000;
const root = createRootCa();
const otherRoot = createRootCa();

type Started = Awaited<ReturnType<typeof startManager>>;
type Certificate = Readonly<{
  nodeId: string;
  role: 'manager' | 'worker';
  clusterId?: string;
  by?: typeof root;
  validityMs?: number;
}>;

function identityOf({ nodeId, role, clusterId = CLUSTER, by = root, validityMs }: Certificate) {
  const validity = validityMs === undefined ? {} : { validityMs };
  return new IdentityHolder({
    ...issueIdentity(by, nodeId, role, clusterId, validity),
    rootsPem: root.certificatePem,
    holder: { nodeId, role, clusterId: CLUSTER },
  });
}

async function startManager(t: Pick<ExecutionContext, 'teardown'>) {
  const manager = await startAnyManager(t, { root, clusterId: CLUSTER, nodeId: SELF });
  const node = (id: string, role: NodeRole) =>
    createAction('node', nodeFixture({ id, spec: { role } }));
  await manager.writer.write([
    node(MANAGER, NodeRole.MANAGER),
    node(WORKER, NodeRole.WORKER),
    node(DEMOTED, NodeRole.WORKER),
  ]);
  return manager;
}

const CALLERS: readonly Readonly<{
  who: string;
  /** The caller's kind in the access table. */
  as: CallerKind;
  certificate?: Certificate;
  /** The expected error code for methods that this kind of caller cannot call. */
  code: 'unauthenticated' | 'permission-denied';
}>[] = [
  { who: 'no certificate', as: 'none', code: 'unauthenticated' },
  {
    who: 'a manager certificate from the right root that names another cluster',
    as: 'none',
    certificate: { nodeId: MANAGER, role: 'manager', clusterId: 'other' },
    code: 'permission-denied',
  },
  {
    who: 'the manager certificate of a removed node',
    as: 'none',
    certificate: { nodeId: REMOVED, role: 'manager' },
    code: 'permission-denied',
  },
  {
    who: 'the manager certificate of a demoted node',
    as: 'worker',
    certificate: { nodeId: DEMOTED, role: 'manager' },
    code: 'permission-denied',
  },
  {
    who: 'a worker’s certificate',
    as: 'worker',
    certificate: { nodeId: WORKER, role: 'worker' },
    code: 'permission-denied',
  },
  {
    who: 'a worker certificate that claims to act for a manager',
    as: 'worker',
    certificate: { nodeId: MANAGER, role: 'worker' },
    code: 'permission-denied',
  },
  {
    who: 'a manager’s certificate',
    as: 'manager',
    certificate: { nodeId: MANAGER, role: 'manager' },
    code: 'permission-denied',
  },
  { who: 'the local socket', as: 'local', code: 'permission-denied' },
];

/** Matches the error messages that only the guard produces. */
const GUARD_WORDS =
  /requires a client certificate|belongs to cluster|was removed|only managers may call|through the manager's local socket|not through the local socket|requires authentication/;
const CODES: Readonly<Record<number, string>> = { 7: 'permission-denied', 16: 'unauthenticated' };
const METHODS = [
  AccessService,
  ControlService,
  DispatcherService,
  CertificateAuthorityService,
  PeerService,
].flatMap((service) => Object.values(service) as MethodDefinition<unknown, unknown>[]);

/** Returns the error code if the guard rejects the call, or `reached` if the call reaches its handler. */
function outcome(
  channel: Channel,
  method: MethodDefinition<unknown, unknown>,
  withinMs: number,
): Promise<string> {
  const { path, requestStream, responseStream, requestSerialize, responseDeserialize } = method;
  const options = { deadline: Date.now() + withinMs };
  const args = [path, requestSerialize, responseDeserialize] as const;
  // Every protobuf message can be decoded from an empty buffer.
  const empty = method.requestDeserialize(Buffer.alloc(0));
  return new Promise((resolve) => {
    const done = (error: ServiceError | null | undefined) => {
      const isRefusal = error && GUARD_WORDS.test(error.details);
      resolve(isRefusal ? (CODES[error.code] ?? String(error.code)) : 'reached');
    };
    const metadata = new Metadata();
    if (requestStream) {
      const call = channel.makeBidiStreamRequest(...args, metadata, options);
      call.on('data', () => done(undefined));
      call.on('error', (error) => done(error as ServiceError));
      call.on('end', () => done(undefined));
      call.write(empty);
      call.end();
    } else if (responseStream) {
      const call = channel.makeServerStreamRequest(...args, empty, metadata, options);
      call.on('data', () => {
        done(undefined);
        call.cancel();
      });
      call.on('error', (error) => done(error as ServiceError));
      call.on('end', () => done(undefined));
    } else channel.makeUnaryRequest(...args, empty, metadata, options, done);
  });
}

for (const { who, as, certificate, code } of CALLERS) {
  test(`with ${who}, each method is authorized according to the table`, async (t) => {
    const { address, socket } = await startManager(t);
    const credentials =
      certificate === undefined
        ? clusterRootCredentials(root.certificatePem)
        : clusterCredentials(identityOf(certificate));
    const channel =
      as === 'local'
        ? openChannel(`unix://${socket}`, localCredentials())
        : openChannel(address, credentials);
    t.teardown(() => channel.close());
    t.is(METHODS.length, Object.keys(ACCESS).length);
    for (const method of METHODS) {
      const isAllowed = ACCESS[method.path as MethodPath].includes(as);
      // A handler that was reached may never respond, so use a short deadline.
      const got = await outcome(channel, method, isAllowed ? 1_000 : 20_000);
      t.is(got, isAllowed ? 'reached' : code, method.path);
    }
  });
}

/** The methods that a link supports, which are those without a request stream. */
const LINK_METHODS = METHODS.filter(({ requestStream }) => !requestStream);

/** Opens a link with any certificate or none. The real client does not connect without a valid one. */
function linkTo(address: string, certificate: Certificate | undefined): LinkClient {
  const { host, port } = parseTarget(address);
  const own = certificate && identityOf(certificate).current();
  return new LinkClient(() =>
    connectTls({
      host,
      port,
      ca: root.certificatePem,
      ...(own && { cert: own.certificatePem, key: own.keyPem }),
      ALPNProtocols: ['shoal-calls'],
      minVersion: 'TLSv1.3',
      checkServerIdentity: () => undefined,
    }),
  );
}

async function linkOutcome(
  link: LinkClient,
  method: MethodDefinition<unknown, unknown>,
  deadlineMs: number,
): Promise<string> {
  const empty = method.requestDeserialize(Buffer.alloc(0));
  try {
    if (method.responseStream) {
      for await (const _ of link.stream(method, empty, { deadlineMs })) break;
    } else await link.unary(method, empty, { deadlineMs });
  } catch (error) {
    if (isShoalError(error) && GUARD_WORDS.test(error.message)) return error.code;
    // These two errors must not count as reaching a handler.
    if (isShoalError(error, 'unimplemented') || /No connection established/.test(messageOf(error)))
      return messageOf(error);
  }
  return 'reached';
}

for (const { who, as, certificate, code } of CALLERS) {
  test(`over a link with ${who}, each method is authorized according to the table`, async (t) => {
    const { address, socket } = await startManager(t);
    const link =
      as === 'local'
        ? new LinkClient(() => connect(linkPathOf(socket)))
        : linkTo(address, certificate);
    t.teardown(() => link.close());
    t.true(LINK_METHODS.length > 20);
    for (const method of LINK_METHODS) {
      const isAllowed = ACCESS[method.path as MethodPath].includes(as);
      const got = await linkOutcome(link, method, isAllowed ? 1_000 : 20_000);
      t.is(got, isAllowed ? 'reached' : code, method.path);
    }
  });
}

for (const { who, as, certificate } of CALLERS) {
  if (certificate === undefined) continue; // A manager's link always has a certificate.
  test(`a cluster link with ${who} accepts calls only from a manager`, async (t) => {
    const { address } = await startManager(t);
    const link = clusterLink(address, identityOf(certificate));
    t.teardown(() => link.close());
    const call = () => link.unary(ControlService.getCluster, {}, { deadlineMs: 20_000 });
    if (as === 'manager') await t.notThrowsAsync(call);
    else t.regex(await refusal(t, call), /^(permission-denied|unauthenticated|unavailable)/);
  });
}

test("foreign and expired certificates are rejected, except a node's last one for recovery", async (t) => {
  const { address, writer, store } = await startManager(t);
  const expired = identityOf({ nodeId: WORKER, role: 'worker', validityMs: -60_000 });
  const call = (identity: IdentityHolder) => {
    const channel = openChannel(address, clusterCredentials(identity));
    t.teardown(() => channel.close());
    const { getRootCertificate } = CertificateAuthorityService;
    return unary(channel, getRootCertificate, {}, { deadlineMs: 20_000 });
  };
  const foreign = identityOf({ nodeId: MANAGER, role: 'manager', by: otherRoot });
  t.regex(await refusal(t, () => call(foreign)), /^unavailable/);
  t.regex(await refusal(t, () => call(expired)), /^unavailable/);
  const node = store.get('node', WORKER);
  if (node === undefined) throw new Error('no node');
  const certificateKeyDigest = keyDigest(expired.current().certificatePem);
  await writer.write([updateAction('node', { ...node, certificateKeyDigest })]);
  await t.notThrowsAsync(call(expired));
});

test('a link connects only to a manager of the same cluster', async (t) => {
  const caller = identityOf({ nodeId: MANAGER, role: 'manager' });
  for (const [what, certificate] of [
    ['a worker', { nodeId: WORKER, role: 'worker' }],
    ['another cluster’s root', { nodeId: SELF, role: 'manager', by: otherRoot }],
    ['another cluster with the same root', { nodeId: SELF, role: 'manager', clusterId: 'other' }],
    ['an expired certificate', { nodeId: SELF, role: 'manager', validityMs: -60_000 }],
  ] as const) {
    const server = new RpcServer({ identity: identityOf(certificate) });
    t.teardown(() => server.close(0));
    const address = `127.0.0.1:${await server.listen('127.0.0.1:0')}`;
    const link = clusterLink(address, caller);
    t.teardown(() => link.close());
    const call = () => link.unary(ControlService.getCluster, {}, { deadlineMs: 20_000 });
    t.regex(await refusal(t, call), /^unavailable: No connection established/, what);
  }
});

for (const [how, by, revoke] of [
  [
    'its node is removed',
    root,
    async ({ writer }: Started) => {
      await writer.write([removeAction('node', MANAGER)]);
    },
  ],
  [
    'its root is dropped',
    otherRoot,
    async ({ identity }: Started) => {
      identity.replace({ ...identity.current(), rootsPem: root.certificatePem });
    },
  ],
] as const) {
  test(`an open link stops accepting calls when ${how}`, async (t) => {
    const started = await startManager(t);
    const { address, identity } = started;
    const rootsPem = root.certificatePem + otherRoot.certificatePem;
    identity.replace({ ...identity.current(), rootsPem });
    const link = linkTo(address, { nodeId: MANAGER, role: 'manager', by });
    const present = linkTo(address, { nodeId: SELF, role: 'manager' });
    t.teardown(() => {
      for (const each of [link, present]) each.close();
    });
    const call = (by: LinkClient) => () => by.unary(ControlService.getCluster, {});
    await t.notThrowsAsync(call(link));
    await t.notThrowsAsync(call(present));
    await revoke(started);
    t.regex(await refusal(t, call(link)), /^(permission-denied|unauthenticated|unavailable)/);
    await t.notThrowsAsync(call(present));
  });
}

async function refusal(t: ExecutionContext, call: () => Promise<unknown>): Promise<string> {
  const error = await t.throwsAsync(call);
  return isShoalError(error) ? `${error.code}: ${error.message}` : messageOf(error);
}

test('a stale token is rejected', async (t) => {
  const { store, writer, address } = await startManager(t);
  const stored = store.cluster();
  if (stored?.rootCa === undefined) throw new Error('no cluster');
  const rootCa = { ...stored.rootCa, workerSecret: 'x'.repeat(25) };
  await writer.write([updateAction('cluster', { ...stored, rootCa })]);
  const channel = openChannel(address, clusterRootCredentials(root.certificatePem));
  t.teardown(() => channel.close());
  const join = (digest: string, secret: string) =>
    unary(channel, CertificateAuthorityService.issueNodeCertificate, {
      token: formatJoinToken({ rootDigest: digest, secret }),
      csrPem: createKeyAndCsr().csrPem,
      availability: 0,
    });
  const digest = rootDigest(root.certificatePem);
  t.regex(
    await refusal(t, () => join(digest, JOIN_SECRETS.workerSecret)),
    /^permission-denied: invalid join/,
  );
  const foreign = rootDigest(otherRoot.certificatePem);
  t.regex(
    await refusal(t, () => join(foreign, 'x'.repeat(25))),
    /^permission-denied: invalid join/,
  );
  t.is((await join(digest, 'x'.repeat(25))).role, NodeRole.WORKER);
});

test('a worker cannot impersonate another node with forwarding metadata', async (t) => {
  const { address } = await startManager(t);
  const channel = openChannel(
    address,
    clusterCredentials(identityOf({ nodeId: WORKER, role: 'worker' })),
  );
  t.teardown(() => channel.close());
  const { csrPem } = createKeyAndCsr();
  const metadata = { 'shoal-forwarded': MANAGER, 'shoal-forwarded-for': MANAGER };
  const answer = await unary(
    channel,
    CertificateAuthorityService.renewNodeCertificate,
    { csrPem },
    { metadata },
  );
  t.like(parseCertificate(answer.certificatePem), { nodeId: WORKER, role: 'worker' });
  for (const kind of ['secret', 'task']) {
    const get = () => unary(channel, ControlService.get, { kind, id: 'x', stale: true });
    t.regex(await refusal(t, get), /^permission-denied/);
  }
});

test('a manager cannot impersonate another manager', async (t) => {
  const { address } = await startManager(t);
  const channel = openChannel(
    address,
    clusterCredentials(identityOf({ nodeId: MANAGER, role: 'manager' })),
  );
  t.teardown(() => channel.close());
  const digest = { managerId: SELF, sessions: [], departed: [] };
  for (const call of [
    () => unary(channel, PeerService.reportLiveness, { ...digest }),
    () =>
      unary(channel, PeerService.joinRaft, {
        nodeId: SELF,
        address: '127.0.0.1:1',
        raftAddress: '127.0.0.1:2',
        raftId: '',
        features: [],
      }),
  ]) {
    t.regex(await refusal(t, call), /^permission-denied: .*cannot act on behalf of/);
  }
});

for (const [how, revoke] of [
  ['removed', () => [removeAction('node', MANAGER)]],
  [
    'demoted',
    (store: Store) => {
      const node = store.get('node', MANAGER);
      if (node?.spec === undefined) throw new Error('no node');
      return [updateAction('node', { ...node, spec: { ...node.spec, role: NodeRole.WORKER } })];
    },
  ],
] as const) {
  test(`the open streams of a manager that is ${how} are closed immediately`, async (t) => {
    const { store, writer, address } = await startManager(t);
    const channel = openChannel(
      address,
      clusterCredentials(identityOf({ nodeId: MANAGER, role: 'manager' })),
    );
    t.teardown(() => channel.close());
    const request = WatchRequest.fromPartial({ kinds: ['node'], sinceMs: 1 });
    const stream = serverStream(channel, ControlService.watch, request);
    let past = 1; // Number of past events in the last chunk.
    while (past > 0) past = (await stream.next()).value?.events.length ?? 0;
    const next = stream.next();
    await writer.write(revoke(store));
    const said = await refusal(t, async () => {
      // The revoking change itself can still be delivered.
      if (!(await next).done) await stream.next();
    });
    t.regex(said, how === 'removed' ? /^permission-denied: .*removed/ : /only managers may call/);
  });
}

test("an agent's calls use the renewed certificate after the first one expires", async (t) => {
  const { address } = await startManager(t);
  const identity = identityOf({ nodeId: WORKER, role: 'worker', validityMs: 15_000 });
  const { notAfterMs } = parseCertificate(identity.current().certificatePem);
  const link = managerLink(identity);
  const session = link.open(address);
  await session.send({
    message: { $case: 'hello', value: { description: undefined, address: '' } },
  });
  const messages = session.messages[Symbol.asyncIterator]();
  t.is((await messages.next()).value?.message?.$case, 'welcome');
  identity.replace(identityOf({ nodeId: WORKER, role: 'worker' }).current());
  await new Promise((resolve) => setTimeout(resolve, notAfterMs + 1 - Date.now()));
  const nothing = async function* () {
    yield LogPublication.fromPartial({ subscriptionId: 'none', done: true });
  };
  await t.notThrowsAsync(link.publish(address, nothing(), new AbortController().signal));
  await session.send({ message: { $case: 'heartbeat', value: { appliedRevision: 0 } } });
  session.cancel();
  link.close();
});

test('an open connection stops accepting calls when its root CA is dropped', async (t) => {
  const { address, identity } = await startManager(t);
  const own = identity.current();
  const both = root.certificatePem + otherRoot.certificatePem;
  identity.replace({ ...own, rootsPem: both });
  const byOther = identityOf({ nodeId: MANAGER, role: 'manager', by: otherRoot });
  const [old, present] = [byOther, identityOf({ nodeId: MANAGER, role: 'manager' })].map((who) =>
    openChannel(address, clusterCredentials(who)),
  );
  if (old === undefined || present === undefined) throw new Error('no channels');
  t.teardown(() => {
    for (const channel of [old, present]) channel.close();
  });
  const call = (channel: Channel) => unary(channel, ControlService.getCluster, {});
  await t.notThrowsAsync(() => call(old));
  await t.notThrowsAsync(() => call(present));
  identity.replace({ ...own, rootsPem: root.certificatePem });
  t.regex(await refusal(t, () => call(old)), /^unauthenticated/);
  await t.notThrowsAsync(() => call(present));
});
