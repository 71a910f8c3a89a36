// Tests `shoal node df`, and the removal of the volumes that it lists.
import { Readable } from 'node:stream';
import anyTest, { type TestFn } from 'ava';
import { imageBytes } from '../../../../agent/api/disk-usage/image-bytes.ts';
import {
  type DiskUsageDeps,
  diskUsageRoutes,
  nodeDiskUsageRoutes,
} from '../../../../agent/api/disk-usage/routes.ts';
import { type Dispatch, engineDispatch } from '../../../../agent/api/engine/dispatch.ts';
import { diskUsageText } from '../../../../cli/output/disk-usage.ts';
import { type Caller, SOCKET_CALLER } from '../../../../shared/access/caller.ts';
import type { DiskUsageJson } from '../../../../shared/docker/api/disk-usage.ts';
import { MIB } from '../../../../shared/docker/units.ts';
import { LocationStatus } from '../../../../shared/gen/shoal/v1/locations.ts';
import { Node, NodeState } from '../../../../shared/gen/shoal/v1/objects.ts';
import { systemClock } from '../../../../shared/io/system.ts';
import { EngineHost } from '../../../support/engine-host.ts';
import { partialFake } from '../../../support/partial-fake.ts';

const test = anyTest as TestFn<{ host: EngineHost }>;
test.before(async (t) => {
  t.context.host = await EngineHost.start();
  t.context.host.storeUsage = {
    Disks: [{ Path: '/state', SizeBytes: 1000 * MIB, FreeBytes: 400 * MIB, KeptBytes: 60 * MIB }],
    Stores: [
      { Name: 'build-cache', UsedBytes: 50 * MIB, LimitBytes: 100 * MIB },
      { Name: 'plugins', UsedBytes: 0 },
      { Name: 'volumes', UsedBytes: 450 * MIB },
    ],
    Volumes: ['shop_db', 'shop_old', 'blog_old'].map((Name) => ({
      Name,
      UsedBytes: 150 * MIB,
      Unused: true,
    })),
  };
});
test.after.always((t) => t.context.host.close());

const SHOP: Caller = {
  ...SOCKET_CALLER,
  ...{ name: 'shop', role: 'operator', way: 'token', mayUseHosts: false },
  scope: [{ prefixes: ['shop_'], labels: [] }],
};

async function send(dispatch: Dispatch, caller: Caller, request: string) {
  const [method = '', target = ''] = request.split(' ');
  const { signal } = new AbortController();
  const body = () => Readable.from([]);
  const { reply } = await dispatch({
    caller,
    method,
    target,
    headers: {},
    body,
    signal,
    hold: () => undefined,
  });
  return {
    status: 'status' in reply ? reply.status : 0,
    body: reply.kind === 'json' ? reply.body : undefined,
  };
}

/** Returns the output for a cluster in which a service uses `shop_db` on the manager, and no other node responds. */
async function df(host: EngineHost, caller: Caller, query = ''): Promise<string> {
  const other = (id: string, state: NodeState) => Node.fromPartial({ id, status: { state } });
  const nodes = [
    host.self,
    other('old', NodeState.READY),
    other('lost', NodeState.DOWN),
    other('mute', NodeState.READY),
  ];
  const location = { volume: 'shop_db', nodeId: host.self.id };
  const control = {
    list: async () => ({ objects: nodes }),
    listVolumeLocations: async () => ({
      locations: [LocationStatus.fromPartial({ location, services: ['shop_db'] })],
    }),
  };
  const deps = partialFake<DiskUsageDeps>({
    access: partialFake({ controlIfManager: () => control as never }),
    membership: partialFake({
      localStatus: () => host.localStatus,
      clusterVolumePresence: () => 'none-before' as const,
    }),
    usage: { report: async () => host.storeUsage },
    hosts: {
      send: async ({ nodeId }) => {
        if (nodeId === 'mute') throw new Error('the connection was refused');
        return { kind: 'stream', status: 404, contentType: '', chunks: Readable.from([]) };
      },
    },
    hostname: 'h1',
    clock: systemClock,
  });
  const { body } = await send(
    engineDispatch(diskUsageRoutes(deps)),
    caller,
    `GET /cluster/disk-usage${query}`,
  );
  return diskUsageText((body as DiskUsageJson).Nodes).replaceAll(/ {2,}/g, ' | ');
}

test('node df lists the stores with their commands, and the nodes whose usage is unknown', async (t) => {
  t.is(
    await df(t.context.host, SOCKET_CALLER),
    `h1: 400MiB of 1000MiB free on the disk of /state (Shoal keeps 60MiB free)
DATA | USED | LIMIT | TO FREE IT
volumes | 150MiB | - | shoal volume ls
build cache | 50MiB | 100MiB | docker builder prune
other files and reserved space | 100MiB | - | -
unused volume shop_old | 150MiB | - | shoal volume rm --node h1 shop_old
unused volume blog_old | 150MiB | - | shoal volume rm --node h1 blog_old

lost: unknown, because the node is down

mute: unknown, because the connection was refused

old: unknown, because the node runs an older version of Shoal: upgrade it

Run the docker commands on the node itself.
`,
  );
});

test('node df shows a scoped user only the free space and the volumes of the scope', async (t) => {
  t.is(
    await df(t.context.host, SHOP, '?node=h1'),
    `h1: 400MiB of 1000MiB free on the disk of /state (Shoal keeps 60MiB free)
DATA | USED | LIMIT | TO FREE IT
volume shop_db | 150MiB | - | -
unused volume shop_old | 150MiB | - | shoal volume rm --node h1 shop_old
`,
  );
});

test("a manager relays another node's usage, and rejects an unknown node", async (t) => {
  const { dispatch, storeUsage } = t.context.host;
  const { body } = await send(dispatch, SOCKET_CALLER, 'GET /cluster/disk-usage?node=h2');
  t.like(body, { Nodes: [{ Hostname: 'h2', Usage: storeUsage }] });
  t.like(await send(dispatch, SOCKET_CALLER, 'GET /cluster/disk-usage?node=h9'), { status: 404 });
});

test('with disksOnly, neither the manager nor the other node measures anything', async (t) => {
  const { host } = t.context;
  const details: string[] = [];
  const report = async (detail: string) => {
    details.push(detail);
    return host.storeUsage;
  };
  const node = engineDispatch(nodeDiskUsageRoutes({ report }));
  const deps = partialFake<DiskUsageDeps>({
    access: partialFake({
      controlIfManager: () =>
        ({
          list: async () => ({ objects: [...host.store.all('node')] }),
          listVolumeLocations: async () => ({ locations: [] }),
        }) as never,
    }),
    membership: partialFake({
      localStatus: () => host.localStatus,
      clusterVolumePresence: () => 'none-before' as const,
    }),
    usage: { report },
    hosts: {
      send: async (_node, { target }) => {
        await send(node, SOCKET_CALLER, `GET ${target}`);
        return { kind: 'empty', status: 204 };
      },
    },
    hostname: 'h1',
    clock: systemClock,
  });
  const dispatch = engineDispatch(diskUsageRoutes(deps));
  await send(dispatch, SOCKET_CALLER, 'GET /cluster/disk-usage?disksOnly=1');
  await send(dispatch, SOCKET_CALLER, 'GET /cluster/disk-usage');
  await send(dispatch, SHOP, 'GET /cluster/disk-usage');
  t.deepEqual(details, ['disks', 'disks', 'stores', 'stores', 'volumes', 'volumes']);
});

test('a scoped operator can remove only the unused local volumes of the scope', async (t) => {
  const host = t.context.host;
  for (const name of ['shop_old', 'shop_db', 'blog_old'])
    await host.docker(['volume', 'create', name]);
  const idle =
    'service create -d --no-resolve-image --name shop_db --replicas 0 --mount src=shop_db,dst=/data web:1';
  t.like(await host.docker(idle.split(' ')), { code: 0 });
  const remove = async (path: string, caller = SHOP) =>
    (await send(host.dispatch, caller, `DELETE ${path}`)).status;
  t.is(await remove('/nodes/h1/volumes/blog_old'), 403);
  t.is(await remove('/nodes/h2/volumes/blog_old'), 403);
  t.is(await remove('/nodes/h1/volumes/shop_old', { ...SHOP, role: 'viewer' }), 403);
  t.is(await remove('/volumes/shop_old?local=1'), 403, 'only the audited route');
  t.is(await remove('/nodes/h1/volumes/shop_db?unused=0&force=1&moved=1'), 409);
  t.is(await remove('/nodes/h2/volumes/shop_none?force=1'), 404, 'another node gets no force');
  t.is(await remove('/nodes/h1/volumes/shop_old'), 204);
  t.is((await host.docker(['volume', 'ls', '-q'])).stdout, 'blog_old\nshop_db\n');
});

test('imageBytes() counts the files and the blob of a shared layer once', (t) => {
  const image = (...layers: string[]) => ({
    chainIds: layers,
    layerBytes: layers.map(() => 100),
    blobs: layers.map((digest) => ({ digest, size: 10 })),
  });
  t.deepEqual(
    imageBytes([[image('a', 'b')], [image('a', 'c'), image('a', 'c', 'd')], [image('a')]]),
    [220, 220, 0],
  );
});
