import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { managerControl } from '../../../../../agent/api/engine/io/control-client.ts';
import { SOCKET_CALLER } from '../../../../../shared/access/caller.ts';
import { CLAIM_KEY, parseClaim } from '../../../../../shared/access/claim.ts';
import { aborted } from '../../../../../shared/async/abort.ts';
import { isShoalError, ShoalError } from '../../../../../shared/errors.ts';
import {
  ClusterInfo,
  ControlService,
  type GetClusterRequest,
  type ListRequest,
} from '../../../../../shared/gen/shoal/v1/control.ts';
import { IdentityHolder } from '../../../../../shared/pki/identity.ts';
import { createRootCa } from '../../../../../shared/pki/io/x509.ts';
import {
  handleServerStream,
  handleUnary,
  RpcServer,
  type ServiceHandlers,
} from '../../../../../shared/rpc/io/server.ts';
import { issueIdentity } from '../../../../support/identity.ts';
import { nodeFixture, serviceFixture } from '../../../../support/objects.ts';

const IDENTITY = issueIdentity(createRootCa(), 'manager');

type Handlers = ServiceHandlers<typeof ControlService>;
const unused = handleUnary<never, never>(() => {
  throw new Error('not part of this test');
});

async function clientOf(t: ExecutionContext, handlers: Partial<Handlers>) {
  const folder = await mkdtemp(join(tmpdir(), 'shoal-control-'));
  const path = join(folder, 'manager.sock');
  const server = new RpcServer({ identity: new IdentityHolder(IDENTITY) });
  const all = Object.fromEntries(Object.keys(ControlService).map((name) => [name, unused]));
  server.serve(ControlService, { ...all, ...handlers } as Handlers);
  await server.listenLocal(path);
  const manager = managerControl(path);
  t.teardown(async () => {
    manager.close();
    await server.close(0);
    await rm(folder, { recursive: true, force: true });
  });
  return manager.by(SOCKET_CALLER);
}

test('list() joins the chunks of a long response in order', async (t) => {
  const services = Array.from({ length: 5 }, () => serviceFixture());
  let asked: ListRequest | undefined;
  const client = await clientOf(t, {
    list: handleServerStream(async function* (request) {
      asked = request;
      for (const [i, value] of services.entries()) {
        yield {
          objects: [{ kind: { $case: 'service', value } }],
          serviceStatus: [{ runningTasks: i, desiredTasks: 9, completedTasks: 0 }],
          index: 7,
        };
      }
    }),
  });
  const got = await client.list('service', { names: ['w'], withStatus: true });
  t.deepEqual(
    got.objects.map(({ id }) => id),
    services.map(({ id }) => id),
  );
  t.deepEqual(
    got.serviceStatus.map(({ runningTasks }) => runningTasks),
    [0, 1, 2, 3, 4],
  );
  t.like(asked, { kind: 'service', names: ['w'], withStatus: true, upToDate: false, stale: false });
});

test("errors keep the manager's code and message", async (t) => {
  const client = await clientOf(t, {
    create: handleUnary(() => {
      throw new ShoalError('already-exists', 'name taken');
    }),
  });
  const error = await t.throwsAsync(client.create({ kind: undefined }));
  t.true(isShoalError(error, 'already-exists'));
  t.is(error.message, 'name taken');
});

test('a response with an object of the wrong kind is an error', async (t) => {
  const client = await clientOf(t, {
    get: handleUnary(() => ({
      object: { kind: { $case: 'node', value: nodeFixture() } },
      index: 7,
    })),
    getCluster: handleUnary(() => ClusterInfo.fromPartial({ nodes: 3 })),
  });
  const error = await t.throwsAsync(client.get('service', 'x'));
  t.true(isShoalError(error, 'internal'));
  t.is((await client.get('node', 'x')).spec?.name, '');
  t.is((await client.getCluster()).nodes, 3);
});

test('without a manager, calls fail as unavailable instead of hanging', async (t) => {
  const manager = managerControl(join(tmpdir(), 'no-such-shoal.sock'));
  t.teardown(() => manager.close());
  const error = await t.throwsAsync(manager.by(SOCKET_CALLER).getCluster());
  t.true(isShoalError(error, 'unavailable'));
});

test('watch() ends when its signal aborts', async (t) => {
  const client = await clientOf(t, {
    watch: handleServerStream(async function* (_request, { signal }) {
      yield { index: 1, atMs: 0, events: [] };
      await aborted(signal);
    }),
  });
  const stop = new AbortController();
  const seen: number[] = [];
  const error = await t.throwsAsync(async () => {
    for await (const { index } of client.watch(['node'], 'now', stop.signal)) {
      seen.push(index);
      stop.abort();
    }
  });
  t.deepEqual(seen, [1]);
  t.true(isShoalError(error, 'cancelled'));
});

test("calls carry the caller's identity, except those of the host itself", async (t) => {
  const folder = await mkdtemp(join(tmpdir(), 'shoal-control-'));
  const path = join(folder, 'manager.sock');
  const server = new RpcServer({ identity: new IdentityHolder(IDENTITY) });
  const claims: (string | undefined)[] = [];
  const all = Object.fromEntries(Object.keys(ControlService).map((name) => [name, unused]));
  const getCluster = handleUnary<GetClusterRequest, ClusterInfo>((_request, { metadata }) => {
    claims.push(metadata(CLAIM_KEY));
    return ClusterInfo.fromPartial({});
  });
  server.serve(ControlService, { ...all, getCluster } as Handlers);
  await server.listenLocal(path);
  const manager = managerControl(path);
  t.teardown(async () => {
    manager.close();
    await server.close(0);
    await rm(folder, { recursive: true, force: true });
  });
  const ann = {
    ...SOCKET_CALLER,
    name: 'änn',
    way: 'token',
    credentialId: 'c',
    from: '::1',
  } as const;
  await manager.by(ann).getCluster();
  await manager.by(SOCKET_CALLER).getCluster();
  const claim = { way: 'token', name: 'änn', credentialId: 'c', from: '::1' };
  t.deepEqual(parseClaim(claims[0] ?? ''), claim);
  t.is(claims[1], undefined);
});
