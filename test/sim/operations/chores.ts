// Work for the leader loops that the stack and the operator's other requests leave idle.

import { createAction } from '../../../manager/store/tables.ts';
import { MeshPhase, type ServiceSpec } from '../../../shared/gen/shoal/v1/objects.ts';
import {
  EVENT_SINK_LABEL,
  PUBLIC_ADDRESS_LABEL,
  SUPERSEDED_LABEL,
} from '../../../shared/labels/names.ts';
import { replicasOf } from '../../../shared/model/service/replicas.ts';
import { REPLICATED_DRIVER } from '../../../shared/model/volume/cluster-mounts.ts';
import type { Client } from './client.ts';
import { isDrained, isUp } from './oracle/facts.ts';
import { CANARY, ROUTED, ROUTED_HOST, restarted, serviceSpec } from './specs.ts';
import { REPLICATED_ID } from './world/storage.ts';
import type { World } from './world/world.ts';
import { DNS_SETTINGS, publicAddressOf } from './world/zone.ts';

/**
 * Returns the operator's next request, `waiting` while the loop has work, or `done`. A chore reads its progress from the
 * state, so a request that has failed, or that a recovery has undone, is repeated.
 */
type Chore = (world: World, client: Client) => (() => Promise<unknown>) | 'waiting' | 'done';

const EVERY_MINUTE = '* * * * *';

const until = (isDone: boolean) => (isDone ? 'done' : 'waiting');
const hasWritten = ({ journal }: World, loop: string) => `writes of ${loop}` in journal.counts;

/** Creates a service, and then continues with `next`. */
function withService(spec: ServiceSpec, next: Chore): Chore {
  return (world, client) =>
    client.service(spec.name) ? next(world, client) : () => client.create('service', spec);
}

/** By the name of the loop that gets work. */
export const CHORES = {
  cron: withService(
    serviceSpec('dump', 'job:1', { labels: { 'cron.schedule': EVERY_MINUTE } }),
    (_, client) => until(client.tasks('dump').length > 0),
  ),
  autoscaler: withService(
    serviceSpec('worker', 'worker:1', {
      labels: {
        'autoscale.max': '3',
        'autoscale.http.url': 'http://queue.example.com',
        'autoscale.http.per-replica': '1',
        'autoscale.down.stabilize': '5s',
      },
    }),
    ({ outside }, client) =>
      until(replicasOf(client.service('worker')?.spec) === outside.queueLength),
  ),
  'canary-analysis': withService(
    serviceSpec('site', 'site:1', {
      replicas: 2,
      labels: { ...CANARY, 'shoal.http.host': 'www.example.com' },
    }),
    ({ store }, client) => {
      if (client.service('site')?.previousSpec || client.service('site')?.updateStatus)
        return until(store.get('certificate', 'www.example.com') !== undefined);
      return client.ready('site').length < 2 ? 'waiting' : () => client.update('site', restarted);
    },
  ),
  rebalancer: (world, client) => {
    const spec = (constraints: string[]) =>
      serviceSpec('cache', 'cache:1', {
        replicas: 2,
        labels: { 'shoal.rebalance-after': '5s' },
        task: { placement: { constraints } },
      });
    const node = [...world.store.sorted('node')].find((one) => isUp(one) && !isDrained(one));
    const stored = client.service('cache')?.spec;
    if (!stored) return () => client.create('service', spec([`node.id==${node?.id}`]));
    if (stored.task?.placement?.constraints.length)
      return () => client.update('cache', () => spec([]));
    // Nothing is rebalanced while the host pool packs the tasks.
    const isPacked = world.store.cluster()?.spec?.hostPool?.pack === true;
    const nodeIds = new Set(client.ready('cache').map(({ nodeId }) => nodeId));
    return until(isPacked || nodeIds.size === 2);
  },
  mesh: ({ store }, client) =>
    store.cluster()?.spec?.mesh
      ? until([...store.all('node')].every(({ mesh }) => mesh?.phase === MeshPhase.ENFORCED))
      : () => client.updateCluster({ mesh: true }),
  'root-rotation': ({ store }, client) =>
    store.cluster()?.spec?.forceRotate
      ? until(store.cluster()?.rootCa?.rotation === undefined)
      : () => client.updateCluster({ forceRotate: 1 }),
  events: ({ store, outside }, client) => {
    if (store.byName('config', 'sink') === undefined) {
      const data = Buffer.from('{"type":"webhook","url":"https://events.example.com"}');
      return () =>
        client.create('config', { name: 'sink', labels: { [EVENT_SINK_LABEL]: 'true' }, data });
    }
    if (outside.events > 0) return until(store.count('sink') > 0);
    return () => client.updateCluster({});
  },
  dns: withService(ROUTED, ({ store, zone }, client) => {
    const node = [...store.sorted('node')].find(({ spec }) => !spec?.labels[PUBLIC_ADDRESS_LABEL]);
    if (node) return () => client.makePublic(node.id);
    const { dns } = store.cluster()?.spec ?? {};
    if (!dns?.provider || dns.suspended) return () => client.updateCluster({ dns: DNS_SETTINGS });
    const own = [...store.all('node')].map(({ id }) => publicAddressOf(id));
    // The addresses of a cluster that was lost after its backup are unknown to the recovered one.
    const isRefused = store.cluster()?.dns?.names.some(({ origin, problem }) => !origin && problem);
    const addresses = zone.addressesOf(ROUTED_HOST);
    return until(
      isRefused || (addresses.length > 0 && addresses.every((one) => own.includes(one))),
    );
  }),
  'config-collector': (world, client) => {
    if (world.store.byName('config', 'old')) return 'waiting';
    const spec = { name: 'old', labels: { [SUPERSEDED_LABEL]: 'new' }, data: Buffer.from('1') };
    return hasWritten(world, 'config-collector') ? 'done' : () => client.create('config', spec);
  },
  'backup-verification': ({ store }, client) => {
    const { spec, backupStatus } = store.cluster() ?? {};
    if (!spec?.backupSchedule?.verifySchedule)
      return () => client.backUp({ verifySchedule: EVERY_MINUTE });
    return until(Boolean(spec.backupSchedule.suspended || backupStatus?.verification?.checkedAtMs));
  },
  // A leader that fails while it changes a manager's address leaves the new address only in Raft.
  members: ({ store, managers: [host] }) => {
    if (host === undefined || host.isDestroyed) return 'done';
    if (host.address !== '')
      return until(store.get('node', host.id)?.managerStatus?.address === host.address);
    return async () => {
      host.address = '192.0.2.200:2377';
    };
  },
  'abandoned-joins': (world) => {
    const host = world.hosts.find(({ hasAbandonedJoin }) => hasAbandonedJoin);
    if (host) return until(world.store.get('node', host.id) === undefined);
    return async () =>
      world
        .addHost((node) => [createAction('node', { ...node, certificateKeyDigest: 'key' })])
        .abandonJoin();
  },
  replication: (world) => {
    const volume = world.store.get('volume', REPLICATED_ID);
    if (volume) return until(Object.keys(volume.replication?.addresses ?? {}).length > 0);
    const [first, second = first] = world.managers;
    if (first === undefined || second === undefined || first === second) return 'done';
    return async () => world.storage.addReplicated(first, second, REPLICATED_DRIVER);
  },
} satisfies Record<string, Chore>;

export type ChoreName = keyof typeof CHORES;
