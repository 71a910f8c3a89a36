// Tests calls on behalf of users, from the agent's clients to a manager over real sockets.
import test, { type ExecutionContext } from 'ava';
import { ManagerAccess } from '../../../../agent/api/access/io/manager-access.ts';
import { managerControl } from '../../../../agent/api/engine/io/control-client.ts';
import { updateAction } from '../../../../manager/store/tables.ts';
import { type Caller, SOCKET_CALLER } from '../../../../shared/access/caller.ts';
import { CLAIM_KEY, claimOf } from '../../../../shared/access/claim.ts';
import { type ErrorCode, isShoalError } from '../../../../shared/errors.ts';
import {
  AuditQuery,
  CreateCredentialRequest,
  CreateUserRequest,
} from '../../../../shared/gen/shoal/v1/access.ts';
import { ControlService, CreateRequest } from '../../../../shared/gen/shoal/v1/control.ts';
import { NodeDescription } from '../../../../shared/gen/shoal/v1/objects.ts';
import { IdentityHolder } from '../../../../shared/pki/identity.ts';
import { createRootCa } from '../../../../shared/pki/io/x509.ts';
import { clusterLink } from '../../../../shared/rpc/io/cluster-listener.ts';
import { FEATURES } from '../../../../shared/version-gates/table.ts';
import { issueIdentity } from '../../../support/identity.ts';
import { startManager } from '../../../support/manager.ts';

const CLUSTER = 'c'.repeat(25);
const SELF = 'self'.padEnd(25, '0');
const root = createRootCa();
const has = (code: ErrorCode) => (error: unknown) => isShoalError(error, code);

async function setUp(t: ExecutionContext) {
  const manager = await startManager(t, { root, clusterId: CLUSTER, nodeId: SELF });
  const node = manager.store.get('node', SELF);
  if (node === undefined) throw new Error('the manager has no node');
  const description = NodeDescription.fromPartial({ hostname: 'h1', features: [...FEATURES] });
  await manager.writer.write([updateAction('node', { ...node, description })]);
  const access = new ManagerAccess({
    socketPath: manager.socket,
    isManager: () => true,
    hostUsers: () => undefined,
  });
  const control = managerControl(manager.socket);
  t.teardown(() => {
    access.close();
    control.close();
  });
  const people = access.by(SOCKET_CALLER);
  const tokenOf = async (name: string, role: string): Promise<Caller> => {
    await people.createUser(CreateUserRequest.fromPartial({ spec: { name, role } }));
    const request = CreateCredentialRequest.fromPartial({ user: name, kind: 'token', name: 't' });
    const { secret } = await people.createCredential(request);
    return access.identify({ kind: 'token', secret }, '10.0.0.7');
  };
  return { ...manager, access, control, people, tokenOf };
}

const secretObject = (name: string) =>
  CreateRequest.fromPartial({
    object: { kind: { $case: 'secret', value: { spec: { name, data: Buffer.from('x') } } } },
  });

test('the manager authorizes with its own copy of the users, not the permissions that the host claims', async (t) => {
  const the = await setUp(t);
  const viewer = await the.tokenOf('vic', 'viewer');
  t.like(viewer, { name: 'vic', role: 'viewer', way: 'token', from: '10.0.0.7' });
  const claimed: Caller = { ...viewer, role: 'admin', mayUseHosts: true, scope: [] };
  const object = secretObject('a').object;
  if (object === undefined) throw new Error('no object');
  t.true(
    has('permission-denied')(await t.throwsAsync(() => the.control.by(claimed).create(object))),
  );
  t.true(has('permission-denied')(await t.throwsAsync(() => the.access.by(claimed).list())));
  await the.people.updateUser({
    user: 'vic',
    spec: { ...specOf('vic'), role: 'operator' },
    unbind: false,
  });
  await the.control.by(viewer).create(object);
  const { lines } = await the.people.audit(AuditQuery.fromPartial({ who: 'vic' }));
  t.deepEqual(
    lines.map(({ host, from, action, name, result }) =>
      [host, from, action, name, result].join(' '),
    ),
    ['h1 10.0.0.7 create a permission-denied', 'h1 10.0.0.7 create a done'],
  );
});

test('a stream closes when the permissions that opened it are revoked', async (t) => {
  const the = await setUp(t);
  const viewer = await the.tokenOf('vic', 'viewer');
  const stop = new AbortController();
  const watch = the.control.by(viewer).watch(['service'], 'now', stop.signal);
  const reader = watch[Symbol.asyncIterator]();
  await reader.next(); // Wait until the watch is open.
  const next = reader.next();
  await the.people.removeUser('vic');
  t.true(has('unauthenticated')(await t.throwsAsync(() => next)));
});

test('a worker certificate gains no permissions by claiming to act for an administrator', async (t) => {
  const the = await setUp(t);
  const admin = await the.tokenOf('ann', 'admin');
  const worker = new IdentityHolder(issueIdentity(root, SELF, 'worker', CLUSTER));
  const link = clusterLink(the.address, worker);
  t.teardown(() => link.close());
  const metadata = claimOf(admin);
  const create = (options: object) =>
    link.unary(ControlService.create, secretObject('a'), { deadlineMs: 60_000, ...options });
  t.true(has('permission-denied')(await t.throwsAsync(() => create({ metadata }))));
  t.is(the.store.byName('secret', 'a'), undefined);
});

test('a malformed claim is rejected, not treated as absent', async (t) => {
  const the = await setUp(t);
  const link = clusterLink(
    the.address,
    new IdentityHolder(issueIdentity(root, SELF, 'manager', CLUSTER)),
  );
  t.teardown(() => link.close());
  for (const claim of ['', 'x', '%5B%22socket%22%2C%22root%22%2C%22%22%2C%22%22%5D']) {
    const options = { deadlineMs: 60_000, metadata: { [CLAIM_KEY]: claim } };
    const call = () => link.unary(ControlService.create, secretObject('a'), options);
    t.true(has('unauthenticated')(await t.throwsAsync(call)), claim);
  }
  t.is(the.store.byName('secret', 'a'), undefined);
});

const specOf = (name: string) => ({ name, role: 'viewer', limit: undefined, mayUseHosts: false });
