// Deploys a stack, and draws the state in which the cluster is when it loses a server.

import { isShoalError } from '../../../../shared/errors.ts';
import {
  GenericResource,
  Mount,
  NodeAvailability,
  Resources,
  type ServiceSpec,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import { STACK_LABEL } from '../../../../shared/labels/names.ts';
import { withReplicas } from '../../../../shared/model/service/replicas.ts';
import { isRedundant } from '../../../../shared/replication/record.ts';
import { type Client, STACK } from '../client.ts';
import { isCurrentVolume } from '../oracle/facts.ts';
import { withContainer } from '../specs.ts';
import { CSI_DRIVER } from '../world/storage.ts';
import type { World } from '../world/world.ts';
import { DNS_SETTINGS } from '../world/zone.ts';
import type { Programs } from './programs.ts';
import { drawPeer, EXTERNAL_NETWORK, GIB, mountsOf, PEER, REPLICATED } from './specs.ts';

export type Scene = Readonly<{
  world: World;
  client: Client;
  programs: Programs;
  specs: readonly ServiceSpec[];
}>;

const sourceOf = ({ task }: ServiceSpec) => task?.container?.mounts[0]?.source ?? '';

/** Gives the nodes the attributes that the drawn constraints and reservations select. */
export async function equipNodes({ world, client }: Scene): Promise<void> {
  const { random, hosts } = world;
  const gpu = GenericResource.fromPartial({ kind: 'gpu', value: { $case: 'discrete', value: 1 } });
  for (const [index, host] of hosts.entries()) {
    const { resources, plugins } = host.description;
    host.describe({
      plugins: [...plugins, ...(random.chance(0.7) ? ['Volume/plugin'] : [])],
      engineLabels: random.chance(0.6) ? { disk: 'ssd' } : {},
      platform: { os: 'linux', architecture: random.chance(0.8) ? 'x86_64' : 'aarch64' },
      resources: Resources.fromPartial({ ...resources, generic: random.chance(0.6) ? [gpu] : [] }),
    });
    await client.updateNode(host.id, { labels: { zone: `z${index % 2}` } });
  }
}

/** Draws what the programs do, and starts the other stack if a service shares its network. */
export async function drawPrograms({ world, client, programs, specs }: Scene): Promise<void> {
  const { random } = world;
  const attached = specs.filter(({ task }) => task?.networks.length);
  for (const { name } of specs) {
    if (random.chance(0.15)) programs.silent.add(name);
    if (random.chance(0.08)) programs.writingFiles.add(name);
  }
  if (attached.length === 0) return;
  for (const { name } of attached) if (random.chance(0.5)) programs.peers.set(name, PEER);
  world.usage.bytes.set(PEER, GIB / 4);
  await client.create('network', { name: EXTERNAL_NETWORK, driver: 'overlay' });
  await client.create('service', drawPeer(random));
}

/** Creates the services that the API accepts, and converts their replicated volumes. */
export async function deploy({ world, client, specs }: Scene): Promise<void> {
  const { store } = world;
  for (const spec of specs) {
    const name = sourceOf(spec).replace('group:', '');
    const access = { scope: 'single', sharing: 'all' };
    if (name.startsWith('disk'))
      await client.create('volume', { name, group: name, driver: CSI_DRIVER, access });
    await client.create('service', spec).catch(refused(world));
  }
  await world.run(15_000);
  for (const spec of specs) {
    const volume = sourceOf(spec);
    if (!volume.startsWith(REPLICATED) || client.ready(spec.name).length === 0) continue;
    const volumes = [{ volume, convertTo: 'replicated', labels: { [STACK_LABEL]: STACK } }];
    const record = () => store.byName('volume', volume)?.replication;
    const isDone = () => [record()].some((one) => one !== undefined && isRedundant(one));
    await client
      .replaceVolumes({ id: `conversion${spec.name.at(-1)}`, volumes })
      .then(() => world.reaches(isDone, 60_000), refused(world));
  }
  await world.run(15_000);
}

export async function enableDns({ world, client }: Scene, hosts = world.hosts): Promise<void> {
  for (const { id } of hosts) await client.makePublic(id);
  await client.updateCluster({ dns: DNS_SETTINGS });
}

/** The states, with their chances. Each is drawn independently. */
export const STATES: Readonly<Record<string, readonly [number, (scene: Scene) => unknown]>> = {
  'DNS records': [
    0.4,
    (scene) => enableDns(scene, scene.world.hosts.slice(scene.world.random.pick([0, 0, 2]))),
  ],
  'one proxy': [
    0.15,
    ({ client }) => client.updateCluster({ httpIngress: { constraints: ['node.id==n1'] } }),
  ],
  'node autoscaling': [
    0.2,
    async ({ world, client }) => {
      await client.setPool(2);
      await world.run(10_000);
    },
  ],
  'a burst that ends': [
    0.5,
    async ({ world }) => {
      world.outside.queueLength = 3;
      await world.run(20_000);
      world.outside.queueLength = world.random.between(0, 2);
    },
  ],
  'another replica count': [
    0.25,
    ({ world, client, specs }) =>
      client.update(world.random.pick(specs).name, (live) =>
        live.mode?.$case === 'replicated' ? withReplicas(live, world.random.between(1, 4)) : live,
      ),
  ],
  'an added mount': [
    0.25,
    ({ world, client, specs }) => {
      const local = mountsOf('added').filter(({ type }) => type !== 'cluster');
      const added = Mount.fromPartial({ ...world.random.pick(local), target: '/added' });
      return client.update(world.random.pick(specs).name, (live) =>
        withContainer({ mounts: [...(live.task?.container?.mounts ?? []), added] })(live),
      );
    },
  ],
  'zero replicas': [
    0.15,
    ({ world, client, specs }) =>
      client.update(world.random.pick(specs).name, (live) =>
        live.mode?.$case === 'replicated' ? withReplicas(live, 0) : live,
      ),
  ],
  'an idle pool': [
    0.7,
    async ({ world, client }) => {
      if (!world.store.cluster()?.spec?.hostPool) return;
      await world.run(15_000);
      await client.setPool(0);
    },
  ],
  'a paused node': [
    0.08,
    ({ world, client }) =>
      client.updateNode(world.random.pick(world.hosts).id, {
        availability: NodeAvailability.PAUSE,
      }),
  ],
  'a drained node': [0.08, ({ world, client }) => client.drain(world.random.pick(world.hosts).id)],
  'disk pressure': [
    0.15,
    ({ world }) => world.random.pick(world.hosts).describe({ diskPressure: 'the disk is full' }),
  ],
  'a path on one node': [
    0.5,
    ({ world, specs }) => {
      for (const spec of specs.filter((one) => sourceOf(one).startsWith('/opt')))
        for (const { disk, tasks } of world.hosts)
          if (!tasks.running.some(({ serviceName }) => serviceName === spec.name))
            disk.missingPaths.add(sourceOf(spec));
    },
  ],
  'a server that is down': [
    0.2,
    ({ world }) => {
      const hosts = world.hosts.filter(({ isManager }) => !isManager || world.managers.length > 2);
      world.random.pick(hosts).die();
    },
  ],
  'an unreachable manager': [
    0.15,
    ({ world }) => {
      const voting = world.managers.filter(({ isVoting }) => isVoting);
      if (voting.length - 1 <= world.managers.length / 2) return;
      const host = world.random.pick(voting);
      host.isCutFromRaft = true;
      world.connectionChanged(host);
    },
  ],
};

/** Starts to move or to convert a local volume, and returns during the transfer. Reports whether there is one. */
export async function startTransfer({ world, client, specs }: Scene): Promise<boolean> {
  const { random, store } = world;
  const records = [...store.sorted('location', isCurrentVolume)].filter(({ volume, nodeId }) =>
    specs.some((spec) => sourceOf(spec) === volume && nodeId !== ''),
  );
  if (records.length === 0) return false;
  const { volume, nodeId } = random.pick(records);
  const target = random.pick(world.hosts.filter(({ id }) => id !== nodeId));
  const volumes = [{ volume, convertTo: 'replicated', labels: { [STACK_LABEL]: STACK } }];
  const request = random.chance(0.5)
    ? client.changeLocation('move', volume, target.id, true)
    : client.replaceVolumes({ id: 'lastconversion', volumes });
  const hasStarted = await request.then(() => true, refused(world));
  await world.run(random.between(0, 4_000));
  return hasStarted === true;
}

export const refused = (world: World) => (error: unknown) => {
  if (!isShoalError(error)) throw error;
  world.journal.note('operator', `refused: ${error.message}`);
};
