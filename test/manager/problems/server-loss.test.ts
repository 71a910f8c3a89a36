// Each row is a stack on three servers, and what the status says about it.

import test from 'ava';
import { serverLossJson } from '../../../agent/api/engine/routes/operations.ts';
import { slotData } from '../../../manager/model/volumes/locations/slot-volumes.ts';
import { nodeLossesOf, serverLossOf } from '../../../manager/problems/server-loss.ts';
import { SOCKET_CALLER } from '../../../shared/access/caller.ts';
import { serverLossLines } from '../../../shared/dashboard/server-loss-text.ts';
import { MIB } from '../../../shared/docker/units.ts';
import {
  Autoscaling,
  type HeldStorage,
  Network,
  NodeState,
  type Service,
  TaskState,
  Volume,
  type VolumeLocation,
} from '../../../shared/gen/shoal/v1/objects.ts';
import { RaftMember } from '../../../shared/gen/shoal/v1/peer.ts';
import {
  AVAILABILITY_GROUP_LABEL,
  LIFECYCLE_LABEL,
  PARTITION_LABEL,
  PLACE_COPIES_LABEL,
  PLACE_VOLUME_LABEL,
  PUBLIC_ADDRESS_LABEL,
  STACK_LABEL,
} from '../../../shared/labels/names.ts';
import { FEATURES } from '../../../shared/version-gates/table.ts';
import { copyOf } from '../../support/copies.ts';
import { clusterFixture, nodeFixture, serviceFixture, taskOf } from '../../support/objects.ts';
import { askServerLoss, lossSourceOf } from '../../support/server-loss.ts';
import { storeFixture } from '../../support/store.ts';

const DIGEST = `sha256:${'1'.repeat(64)}`;
const IMAGE = `registry.test/shop:1@${DIGEST}`;

type Placed = readonly [Service, nodes: string];
type Options = Partial<{
  mounts: object[];
  labels: object;
  constraints: string[];
  more: object;
  endpoint: object;
  container: object;
}>;

function service(
  name: string,
  nodes: string,
  { mounts = [], labels, constraints = [], more, endpoint, container }: Options = {},
): Placed {
  const task = {
    container: { mounts, image: IMAGE, ...container },
    placement: { constraints },
    ...more,
  };
  const mode = { $case: 'replicated', value: { replicas: nodes.length } } as const;
  return [
    serviceFixture({
      id: name,
      ...(endpoint && { endpoint }),
      spec: {
        name,
        task,
        mode,
        ...(endpoint && { endpoint }),
        labels: { [STACK_LABEL]: 'shop', [PLACE_VOLUME_LABEL]: 'follow', ...labels },
      },
    }),
    nodes,
  ];
}

const data = (source: string, driver = '') => ({
  mounts: [
    {
      type: source.startsWith('/') ? 'bind' : 'volume',
      source,
      target: '/d',
      volume: { driver, labels: { [STACK_LABEL]: 'shop' } },
    },
  ],
});
const mounting = (driverOptions: object) => ({
  mounts: [{ type: 'volume', source: 'pg', target: '/d', volume: { driverOptions } }],
});
const LARGE = { more: { resources: { reservations: { memoryBytes: 600 * MIB } } } };
const member = (name: string, node: string) =>
  service(name, node, { ...data(name), labels: { [AVAILABILITY_GROUP_LABEL]: 'kv' } });

const FLOATING = '203.0.113.10';

type State = Partial<{
  managers: string;
  down: string;
  cluster: Parameters<typeof clusterFixture>[0];
  /** The typical and the peak use of each task in MiB, or null if nothing is measured. */
  size: readonly [number, number] | null;
  /** The nodes that have the services' image, which is in no registry. */
  holders: string;
  /** The nodes that have pulled the services' image. */
  pullers: string;
  /** The nodes of another architecture. */
  arm: string;
  /** The nodes with a public address. */
  published: string;
  /** The nodes that can hold the floating address. */
  fit: string;
  /** The nodes that can replicate volumes. */
  prepared: string;
  /** The node whose disk is under pressure. */
  full: string;
  /** The report of node a. With null, it runs an earlier version. */
  held: readonly Partial<HeldStorage>[] | null;
  /** The service whose name `web` has resolved on the node a. */
  resolved: string;
  /** The manager that does not respond to the leader. */
  silent: string;
  /** Replaces the records of the tasks' copies. */
  copies: readonly VolumeLocation[];
  /** The paths that node a has on a file server. */
  remote: string[];
}>;

/** Returns the records that the assignments of a service's tasks have written. */
function copiesOfTasks([one, nodes]: Placed): VolumeLocation[] {
  const uses = [...nodes].flatMap((nodeId, at) =>
    nodeId === '-'
      ? []
      : slotData(one, one.spec?.task, at + 1).map(({ name }) => ({ name, nodeId, slot: at + 1 })),
  );
  return [...Map.groupBy(uses, ({ name, nodeId }) => `${name} ${nodeId}`).values()].flatMap(
    (all) =>
      all[0] ? copyOf(all[0].name, all[0].nodeId, { [one.id]: all.map(({ slot }) => slot) }) : [],
  );
}

async function storeOf(placed: readonly Placed[], state: State = {}) {
  const { managers = 'abc', down, cluster, size = [1, 1], holders = '', published = 'abc' } = state;
  const { prepared = 'abc', full, held = [], resolved, pullers = holders ? '' : 'abc' } = state;
  const storage: Record<string, readonly Partial<HeldStorage>[]> = {
    a: held ?? [],
    b: [{ kind: 'volume', name: 'idle', content: 'data' }],
    c: [{ kind: 'volume', name: 'slot-3', content: 'data' }],
  };
  const lookups =
    resolved === undefined ? [] : [{ serviceId: 'web', specVersion: 9, peerId: resolved }];
  const replicated = (name: string, current: string[]) =>
    Volume.fromPartial({
      id: name,
      spec: { name, driver: 'replicated' },
      replication: { copies: ['a', 'b'], current, primary: current[0] ?? '', formatted: true },
    });
  const status = { state: TaskState.RUNNING, healthy: true };
  const { store } = await storeFixture({
    cluster: [clusterFixture(cluster)],
    node: [...'abc'].map((id, at) =>
      nodeFixture({
        id,
        description: {
          hostname: id,
          features: [...FEATURES],
          storage: { replication: { problem: prepared.includes(id) ? '' : 'install drbd-utils' } },
          resources: { memoryBytes: 1_000 * MIB },
          ...(id === full && { diskPressure: 'the disk is full' }),
          ...((id !== 'a' || held !== null) && {
            contents: { storage: [...(storage[id] ?? [])] },
            peers: { lookups },
          }),
          ...(state.fit?.includes(id) && { floating: { addresses: [{ address: FLOATING }] } }),
          ...(state.remote && { fileServers: { paths: state.remote } }),
          imagePort: 7947,
          ...(state.arm?.includes(id) && { platform: { os: 'linux', architecture: 'aarch64' } }),
          images: {
            unpublished: holders.includes(id) ? [DIGEST] : [],
            stored: pullers.includes(id) ? [DIGEST, 'web:1'] : [],
          },
        },
        ...(published.includes(id) && {
          spec: { labels: { [PUBLIC_ADDRESS_LABEL]: `203.0.113.${at + 1}` } },
        }),
        ...(managers.includes(id) && { managerStatus: {} }),
        ...(id === down && { status: { state: NodeState.DOWN } }),
      }),
    ),
    network: ['shop', 'db'].map((id) =>
      Network.fromPartial({ id, spec: { name: id, labels: { [STACK_LABEL]: id } } }),
    ),
    volume: [replicated('safe', ['a', 'b']), replicated('degraded', ['b'])],
    location: [
      ...[
        ['idle', 'b', 1] as const,
        ['gone', 'removed', 1] as const,
        ['slot-3', 'c', 3] as const,
      ].map(([volume, nodeId, slot]) => copyOf(volume, nodeId, { db: [slot] })),
      ...(state.copies ?? placed.flatMap(copiesOfTasks)),
    ],
    autoscaling: placed.flatMap(([{ id }]) =>
      size
        ? Autoscaling.fromPartial({
            id,
            size: { typicalBytes: size[0] * MIB, peakBytes: size[1] * MIB },
          })
        : [],
    ),
    service: placed.map(([one]) => one),
    // The node `-` stands for a replica without a task.
    task: placed.flatMap(([one, nodes]) =>
      [...nodes].flatMap((nodeId, at) =>
        nodeId === '-'
          ? []
          : taskOf(one, { nodeId, slot: at + 1, status, ports: one.endpoint?.ports ?? [] }),
      ),
    ),
  });
  return store;
}

async function report(placed: readonly Placed[], state?: State, caller = SOCKET_CALLER) {
  const members = [...(state?.silent ?? '')].map((nodeId) => ({
    member: RaftMember.fromPartial({ nodeId }),
    learner: false,
    active: false,
    matchIndex: 0,
  }));
  const source = { ...lossSourceOf(await storeOf(placed, state)), members };
  const stacks = await serverLossOf(source, caller, { stack: 'shop', includesUnknown: true });
  return stacks.flatMap((one) => serverLossLines(serverLossJson(one), 0)).join('\n');
}

const ROUTED = { labels: { 'shoal.http.host': 'shop.test' } };
const keeping = (host: string) => ({
  spec: { dns: { provider: 'program' } },
  dns: { names: [{ host, origin: 'created' }] },
});
const floating = (status = {}, more: { spec?: object } = {}) => ({
  ...more,
  spec: { ...more.spec, floating: { addresses: [{ address: FLOATING }] } },
  floating: [{ address: FLOATING, holderId: 'c', isActive: true, isClaimed: true, ...status }],
});
const onEach = (options?: Options) => [...'abc'].map((id) => service(`on${id}`, id, options));
const HOST_PORT = {
  ports: [{ publishMode: 'host', publishedPort: 80, targetPort: 80, protocol: 'tcp' }],
};
const attached = (target: string) => ({ more: { networks: [{ target }] } });
const waiting = (policy: string) => ({ labels: { [PARTITION_LABEL]: policy } });
/** A service of another stack on the network `db`. */
const foreign = (name: string, nodes: string, options?: Options) =>
  service(name, nodes, {
    ...options,
    labels: { [STACK_LABEL]: name },
    more: { networks: [{ target: 'db', aliases: ['postgres'] }] },
  });
const client = (...env: string[]) => service('web', 'a', { ...attached('db'), container: { env } });
const PG = foreign('pg', 'b', data('pg'));
const backedUp = (series: string, holder: { holderNodeId?: string } = { holderNodeId: '' }) => ({
  spec: { backupSchedule: { target: '/backups' } },
  backupStatus: { ...holder, lastOfVolumes: [`shoal-volume-c-${series}-20260105T030000Z.backup`] },
});
const held = ([one, nodes]: Placed): Placed => [
  { ...one, hold: { reason: 'restore' } } as Service,
  nodes,
];

const SURVIVES =
  /^Stack shop survives the loss of any one server\. It fits in the memory of the others\.$/;
// biome-ignore format: one row per line
const ROWS: readonly (readonly [title: string, placed: Placed[], expected: RegExp, state?: State])[] = [
  ['a stateless service', [service('web', 'a')], SURVIVES],
  ['a route without DNS records', [service('web', 'ab', { labels: { 'shoal.http.host': 'shop.test' } })], /survives.*\n.*shoal address add/],
  ['two local volumes', [service('db', 'a', data('pg')), service('web', 'b', data('files'))], /^Losing a would stop db, and lose data that has no backup \(pg\)\.\nLosing b .*\(files\)\.\n.*x-replicate: true/],
  ['a replicated volume', [service('db', 'a', data('safe', 'replicated'))], SURVIVES],
  ['a replicated volume with one current copy', [service('db', 'b', data('degraded', 'replicated'))], /^Losing b would stop db.*\n.*lacks its second copy$/],
  ['a written host path', [service('db', 'c', data('/srv/db'))], /^Losing c .*\(\/srv\/db\)\.\n.*named volume/],
  ['a constraint', [service('web', 'a', { constraints: ['node.hostname==a'] })], /^Losing a would stop web, but lose no stored data\.\n.*constraints of web$/],
  ['a group on three servers', [member('x', 'a'), member('y', 'b'), member('z', 'c')], SURVIVES],
  ['a group whose majority shares a server', [member('x', 'a'), member('y', 'a'), member('z', 'c')], /^Losing a would stop x, y, but lose no stored data\.\n.*separate nodes$/],
  ['a volume for each replica', [service('db', 'ab', data('pg-{{.Task.Slot}}'))], /^Losing a would lose data that has no backup \(pg-1\)\.\nLosing b .*\(pg-2\)\.\n.*each replica of db/],
  ['a service that is scaled to zero', [service('db', '', data('idle')), service('web', 'a')], /^Losing b would stop db, and lose data that has no backup \(idle\)/],
  ['data on a lost server', [service('db', '', data('gone')), service('web', 'a')], /^It is unknown .*: gone is on a node that was removed\.$/],
  ['a volume that binds a path', [service('db', 'c', mounting({ type: 'none', o: 'bind', device: '/srv/db' }))], /^Losing c .*\(\/srv\/db\)/],
  ['a network share', [service('db', 'c', mounting({ type: 'nfs', device: ':/db' }))], /^It is unknown .*cannot see where pg is stored\.$/],
  ['a volume in memory', [service('db', 'c', mounting({ type: 'tmpfs', device: 'tmpfs' }))], SURVIVES],
  ['a task that is not restarted', [service('web', 'a', { more: { restart: { condition: 'none' } } })], /^Losing a would stop web, but .*\n.*restart policy/],
  ['reservations that fit', [service('x', 'a', LARGE), service('y', 'b', LARGE)], SURVIVES],
  ['reservations that fill every server', [service('x', 'a', LARGE), service('y', 'b', LARGE), service('z', 'c', LARGE)], /^Losing a would stop x, .*make room for x .*insufficient/s],
  ['a dead server, a stopped database and one copy', [service('db', '-', data('safe', 'replicated')), service('web', 'c')], /^Losing b would stop db, and lose .*\(safe\).*db has no running task/s, { down: 'a' }],
  ['disk pressure on the second copy', [service('db', 'a', data('safe', 'replicated'))], SURVIVES, { full: 'b' }],
  ['disk pressure on the only other node', [service('web', 'a', { constraints: ['node.id!=c'] })], /^Losing a would stop web, .*\n.*disk/, { full: 'b' }],
  ['a stack without any task', [service('db', '', data('idle'))], /^Losing b would stop db, and lose/],
  ['the volume of a removed replica', [service('db', '', data('slot-{{.Task.Slot}}'))], /^Losing c .*\(slot-3\)/],
  ['a host path of a stopped service', [service('db', '', data('/srv/db'))], /^It is unknown .*which server has \/srv\/db\.$/],
  ['a host path that is only read', [service('web', 'a', { mounts: [{ type: 'bind', source: '/srv/www', target: '/d', readOnly: true }] })], /^It is unknown .*reads \/srv\/www/],
  ['an unknown type of mount', [service('web', 'a', { mounts: [{ type: 'new', source: 'x', target: '/d' }] })], /^It is unknown .*where x is stored/],
  ['a volume that its service can leave', [service('db', 'a', { ...data('pg'), labels: { [PLACE_VOLUME_LABEL]: 'prefer' } })], /^Losing a would lose data that has no backup \(pg\)/],
  ['a group that has lost a member', [member('x', 'a'), member('y', 'b'), member('z', '-')], /^Losing a would stop x, .*\nLosing b would stop y, /],
  ['a host port that every server has taken', onEach({ endpoint: HOST_PORT }), /^Losing a would stop ona, .*port already in use/s],
  ['a host port on one server', [service('web', 'a', { endpoint: HOST_PORT })], /^It is unknown .*without a, web would have its host ports at another address\.$/],
  ['a host port on two servers', [service('web', 'ab', { endpoint: HOST_PORT })], SURVIVES],
  ["the host's network", [service('web', 'a', attached('host'))], /^It is unknown .*host ports at another address\.$/],
  ['a network of the stack', [service('web', 'a', attached('shop'))], SURVIVES],
  ['a network that is only shared', [client(), PG], SURVIVES],
  ['a database that the environment names', [client('URL=postgres://shop@pg:5432/shop'), PG], /^It is unknown .*web connects to pg, which is not known to survive\.$/],
  ['an alias that the environment names', [client('HOST=tasks.postgres.db'), PG], /web connects to pg,/],
  ['an alias that the stack has itself', [client('HOST=postgres'), service('own', 'c', { more: { networks: [{ target: 'db', aliases: ['postgres'] }] } }), PG], SURVIVES],
  ['a database that a task has looked up', [client(), PG], /web connects to pg,/, { resolved: 'pg' }],
  ['a standalone container that a task has looked up', [client()], /web connects to a standalone container/, { resolved: '' }],
  ['a peer that survives', [client('URL=http://api'), foreign('api', 'bc'), PG], SURVIVES],
  ['a peer that connects to a database', [client('URL=http://api'), foreign('api', 'bc', { container: { env: ['DB=pg'] } }), PG], /web connects to api,/],
  ['a node of an earlier version', [client(), PG], /^It is unknown .*a can have further data .*has not seen all of its lookups/, { held: null }],
  ['an unreachable manager', [service('web', 'a')], /^Losing a would stop web, .*\n.*"shoal doctor" on c,/, { silent: 'c' }],
  ['an unreachable manager beside two replicas', [service('web', 'ab')], /^It is unknown .*no quorum/, { silent: 'c' }],
  ['the volume of a slot that was scaled away', [service('db', 'b', data('pg-{{.Task.Slot}}'))], /Losing a would lose data that has no backup \(pg-2\)/, { held: [{ kind: 'volume', name: 'pg-2', content: 'data' }], copies: [copyOf('pg-2', 'a', { db: [2] })] }],
  ['replicas that share one copy', [service('web', 'aa', { ...data('media'), labels: { [PLACE_COPIES_LABEL]: 'one' } })], /^Losing a would stop web, .*\(media\)\.\n.*add "x-replicate: true"/, { copies: [copyOf('media', 'a', { web: [1, 2] })] }],
  ['replicas that share one copy by default', [service('web', 'aa', { ...data('media'), labels: { [LIFECYCLE_LABEL]: 'compose' } })], /\n.*"x-copies: one" on volume media, and then again with "x-replicate: true"/, { copies: [copyOf('media', 'a', { web: [1, 2] })] }],
  ['replicas with separate copies', [service('web', 'ab', data('media'))], /^Losing a would lose .*each replica of web has its own data/s, { copies: [copyOf('media', 'a', { web: [1] }), copyOf('media', 'b', { web: [2] })] }],
  ['the recorded host path of a stopped service', [service('db', '', data('/srv/db'))], /^Losing a would stop db, and lose .*\(\/srv\/db\)/, { held: [{ kind: 'path', name: '/srv/db', content: 'data' }], copies: [copyOf('/srv/db', 'a', { db: [1] })] }],
  ['a host path that its service has left', [service('db', 'b', data('/srv/db'))], /^Losing a would lose data .*\nLosing b would stop db, /, { held: [{ kind: 'path', name: '/srv/db', content: 'data', service: 'db' }], copies: [copyOf('/srv/db', 'b', { db: [1] })] }],
  ['a host path on a file server', [service('web', 'a', data('/mnt/nfs/files'))], /^It is unknown .*where \/mnt\/nfs\/files is stored\.$/, { remote: ['/mnt/nfs'], copies: [] }],
  ['files outside of mounts', [service('web', 'a')], /^Losing a would lose data that has no backup \(\/store in web\)\.\n.*mount a named volume/, { held: [{ kind: 'files', name: '/store', content: 'data', service: 'web' }] }],
  ['a container that cannot be searched', [service('web', 'a')], /^It is unknown .*web could not be searched/, { held: [{ kind: 'files', name: '/', content: 'unknown', service: 'web' }] }],
  ['an anonymous volume with content', [service('web', 'a')], /^Losing a would lose .*an anonymous volume in web/, { held: [{ kind: 'anonymous', name: 'f00', content: 'data', service: 'web' }] }],
  ['an empty volume', [service('db', 'a', data('pg'))], /^Losing a would stop db, but lose no stored data\.\n.*x-replicate/, { held: [{ kind: 'volume', name: 'pg', content: 'empty' }] }],
  ['an empty volume that its service can leave', [service('db', 'a', { ...data('pg'), labels: { [PLACE_VOLUME_LABEL]: 'prefer' } })], /^It is unknown .*pg is still empty/, { held: [{ kind: 'volume', name: 'pg', content: 'empty' }] }],
  ['a host path below /usr/share', [service('db', 'c', data('/usr/share/nginx/html/uploads'))], /^Losing c .*uploads\)/],
  ['backups on the same server', [service('db', 'a', data('pg'))], /^Losing a .* no backup on another server \(pg\)\.\n.*outside of your servers/, { cluster: backedUp('pg@a.a', { holderNodeId: 'a' }) }],
  ['backups on another server', [service('db', 'a', data('pg'))], /^Losing a .* since the backup .*\n.*x-replicate/, { cluster: backedUp('pg@a.a', { holderNodeId: 'b' }) }],
  ['backups of an earlier version', [service('db', 'a', data('pg'))], /\nAlso unknown: only the next backup/, { cluster: backedUp('pg@a.a', {}) }],
  ['a pulled image on one server', [service('web', 'a')], /^It is unknown .*: without a, web would need a pull from registry\.test, until its image is copied to a second server\.$/, { pullers: 'a' }],
  ['a pulled image that no node reports', [service('web', 'a')], /^It is unknown .*web would need a pull/, { pullers: '' }],
  ['a pulled image on two servers', [service('web', 'a')], SURVIVES, { pullers: 'ab' }],
  ['a pulled image whose copy is down', [service('web', 'a')], /without a, web would need a pull/, { pullers: 'ab', down: 'b', managers: '' }],
  ['all replicas on the only server with the image', [service('web', 'aa')], /^It is unknown .*web would need a pull/, { pullers: 'a' }],
  ['a copy on a server that can only pass it on', [service('web', 'a', { constraints: ['node.id!=b'] })], SURVIVES, { pullers: 'ab' }],
  ['a copy of another platform', [service('web', 'a', { constraints: ['node.id!=b'] })], /^It is unknown .*web would need a pull/, { pullers: 'ab', arm: 'b' }],
  ['an image without a digest', [service('web', 'a', { container: { image: 'web:1' } })], /^It is unknown .*without a digest is not copied/, { pullers: 'a' }],
  ['an image without a digest on a second server', [service('web', 'a', { container: { image: 'web:1' } })], SURVIVES, { pullers: 'ab' }],
  ['an image without a digest on an excluded server', [service('web', 'a', { container: { image: 'web:1' }, constraints: ['node.id!=b'] })], /^It is unknown .*without a digest/, { pullers: 'ab' }],
  ['a pulled image of a service without replicas', [service('cron', ''), service('web', 'bc')], /^It is unknown .*without a, cron would need a pull/, { pullers: 'a' }],
  ['a built image of a service without replicas', [service('cron', ''), service('web', 'bc')], /^Losing a would stop cron/, { holders: 'a' }],
  ['a short wait for the server', [service('web', 'a', waiting('stop-after 2m'))], SURVIVES],
  ['a long wait for the server', [service('web', 'a', waiting('replace-after 2h'))], /^Losing a would stop web, but .*\n.*shorten .*shoal.partition of web/],
  ['a long wait beside another replica', [service('web', 'ab', waiting('replace-after 2h'))], SURVIVES],
  ['a group of two', [member('x', 'a'), member('y', 'b')], /^It is unknown .*x and y has only two members/],
  ['a group without a majority', [member('x', 'a'), member('y', 'a'), member('z', 'c')], /x and y and z has no majority of running members/, { down: 'a' }],
  ['the backup of one of several replicas', [service('db', 'ab', data('pg'))], /^Losing a would lose what was written since the backup .*\(pg\)\.\nLosing b .* no backup \(pg\)/, { cluster: backedUp('pg@a.a') }],
  ['a service that is held', [held(service('web', 'a'))], /^It is unknown .*web cannot start a task until its data is in place\.$/],
  ['a built image on one server', [service('web', 'a')], /^Losing a would stop web, .*\n.*has the image of web/, { holders: 'a' }],
  ['a built image on two servers', [service('web', 'a')], SURVIVES, { holders: 'ab' }],
  ['one proxy', [service('web', 'ab', ROUTED)], /^Losing c would stop web, .*\n.*run the proxy on more nodes/, { cluster: { spec: { httpIngress: { constraints: ['node.id==c'] } } } }],
  ['a host name that Shoal keeps', [service('web', 'ab', ROUTED)], /survives.*\n.*shoal address add/, { cluster: keeping('shop.test') }],
  ['a floating address', [service('web', 'ab', ROUTED)], SURVIVES, { cluster: floating(), fit: 'abc' }],
  ['a floating address in the records of one public node', [service('web', 'ab', ROUTED)], SURVIVES, { cluster: floating({}, keeping('shop.test')), fit: 'abc', published: 'c' }],
  ['a floating address that only its holder can hold', [service('web', 'ab', ROUTED)], /^Losing c would stop web, .*\n.*can hold the floating address/, { cluster: floating(), fit: 'c' }],
  ['a floating address that fails', [service('web', 'ab', ROUTED)], /^It is unknown .*203.0.113.10 may not move/, { cluster: floating({ problem: 'no token' }), fit: 'abc' }],
  ['a floating address without visitors', [service('web', 'ab')], SURVIVES, { cluster: floating(), fit: 'c' }],
  ['a host name that Shoal does not keep', [service('web', 'ab', ROUTED)], /^It is unknown .*records of shop.test/, { cluster: keeping('other.test') }],
  ['records with one address', [service('web', 'ab', ROUTED)], /^Losing c would stop web, .*\n.*only one server$/, { cluster: keeping('shop.test'), published: 'c' }],
  ['peaks that fit', onEach(), SURVIVES, { size: [400, 450] }],
  ['peaks that do not fit', onEach(), /^After the loss of a server, stack shop may not fit at peaks: without a, b would need up to 1\.2 GiB of its 1000 MiB\.\n.*add a node/, { size: [400, 600] }],
  ['a usual use that does not fit', onEach(), /^After .* does not fit in memory: without a, b would need about /, { size: [550, 600] }],
  ['a replica whose reservation does not fit', [service('web', 'abc', LARGE)], /^After .* does not fit in memory: .*memory that web reserves/],
  ['a service without a measurement', [service('web', 'a')], /^It is unknown .*web is not measured yet\.$/, { size: null }],
  ['replicas that outlive the only manager', [service('web', 'bc')], /^It is unknown .*no quorum\.\n.*shoal node promote/, { managers: 'a' }],
  ['the only manager', [service('web', 'a')], /^Losing a would stop web, but lose no stored data\.\n.*shoal node promote/, { managers: 'a' }],
  ['data without three managers or backups', [service('db', 'b', data('pg'))], /shoal backup schedule/, { managers: 'a' }],
];

for (const [title, placed, expected, state] of ROWS)
  test(`the loss of a server: ${title}`, async (t) =>
    t.regex(await report(placed, state), expected));

test('x-replicate is not advised where a deployment would refuse it or leave the volume local', async (t) => {
  const advice = async (options: Options, prepared = 'abc') =>
    (await report([service('db', 'a', options)], { prepared })).split('\n').at(-1) ?? '';
  t.regex(await advice(data('pg'), 'a'), /shoal cluster prepare" \(b: install drbd-utils\)$/);
  t.regex(await advice({ ...data('pg'), constraints: ['node.hostname==a'] }), /second node meet/);
  t.regex(await advice(mounting({})), /keep a backup of volume pg/);
});

test('a user with a scope learns nothing about other stacks', async (t) => {
  const scope = [{ prefixes: ['blog_'], labels: [] }];
  const caller = { ...SOCKET_CALLER, role: 'operator', way: 'token', scope } as const;
  t.is(await report([service('db', 'a', data('pg'))], {}, caller), '');
});

test('a volume with a backup is not listed with one that has none', (t) => {
  const data = { Data: ['a', 'b'], WithoutBackup: ['b'], BackupAt: new Date(0).toISOString() };
  const Servers = [{ NodeID: '', Hostname: 'h1', Services: ['db'], ...data }];
  t.deepEqual(
    serverLossLines({ Stack: 'shop', Survives: false, Servers, Advice: '' }, 2 * 3_600_000),
    [
      'Losing h1 would stop db, and lose data that has no backup (b) and what was written since the backup 2 hours ago (a).',
    ],
  );
});

test('a client that cannot show doubts gets only the definite results', async (t) => {
  const ask = async (placed: Placed[], state?: State) =>
    (await askServerLoss(await storeOf(placed, state), { includesUnknown: false })).length;
  t.is(await ask([service('web', '-')]), 0);
  t.is(await ask(onEach(), { size: [400, 600] }), 0);
  t.is(await ask([service('web', 'a')]), 1);
  t.is(await ask([service('db', 'a', data('pg'))]), 1);
});

test('a leader that has not loaded the tasks does not report survival', async (t) => {
  const source = { ...lossSourceOf(await storeOf([service('web', 'a')])), mirror: undefined };
  const [result] = await serverLossOf(source, SOCKET_CALLER, { stack: '', includesUnknown: true });
  t.like(result, { memory: 'unknown', doubts: ['the new leader is still reading the tasks'] });
});

test('the answer for one node has its services and the grade', async (t) => {
  const placed = [
    service('pg', 'b', data('pg')),
    service('web', 'b'),
    service('api', 'a'),
    service('app', 'c'),
  ];
  const loss = nodeLossesOf(lossSourceOf(await storeOf(placed, { size: [400, 600] })))('b');
  t.deepEqual(loss.services, ['pg']);
  t.is(loss.memory?.grade, 'may-not-fit');
});

test('the grade for one node includes a survivor that receives no task', async (t) => {
  const store = await storeOf([service('web', 'bb')], { size: [400, 600] });
  t.is(nodeLossesOf(lossSourceOf(store))('a').memory?.grade, 'may-not-fit');
  t.is(nodeLossesOf(lossSourceOf(store))('b').memory?.grade, 'fits');
});

test('a user with a scope learns of a risk in another stack, but not its name', async (t) => {
  const scope = [{ prefixes: ['web'], labels: [] }];
  const caller = { ...SOCKET_CALLER, role: 'operator', way: 'token', scope } as const;
  t.regex(
    await report([client(), PG], { resolved: 'pg' }, caller),
    /connects to a service outside of your scope/,
  );
});

test('the reasons have codes, and a node that cannot be asked is one', async (t) => {
  const getFromNode = () => Promise.reject(new Error('refused'));
  const source = { ...lossSourceOf(await storeOf([service('db', 'a', data('pg'))])), getFromNode };
  const results = await serverLossOf(source, SOCKET_CALLER, { stack: '', includesUnknown: true });
  t.like(results.map(serverLossJson)[0], {
    Survives: false,
    Reasons: [
      { Code: 'volume', Service: 'db', NodeID: 'a', Storage: 'pg' },
      { Code: 'data-unreported', NodeID: 'a' },
    ],
  });
});

test('the past tasks of a removed node leave no unknown data', async (t) => {
  // The node x is not in the cluster.
  const text = await report([service('web', 'ax', data('/srv/files'))], {
    copies: [copyOf('/srv/files', 'a', { web: [1] })],
  });
  t.regex(text, /^Losing a /);
  t.notRegex(text, /node that was removed/);
});

test('a task has the last copy of a built image whose other nodes are down', async (t) => {
  const store = await storeOf([service('web', 'a')], { holders: 'b', down: 'b' });
  const { ties } = nodeLossesOf(lossSourceOf(store))('a');
  t.true(ties.some(({ cause }) => cause === 'image'));
});
