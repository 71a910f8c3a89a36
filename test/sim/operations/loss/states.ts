// Deploys a stack, and draws the state in which the cluster is when it loses a server.
import { isShoalError } from '../../../../shared/errors.ts';
import {
  GenericResource,
  NodeAvailability,
  Resources,
  type ServiceSpec,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import { STACK_LABEL } from '../../../../shared/labels/names.ts';
import { withReplicas } from '../../../../shared/model/service/replicas.ts';
import { isRedundant } from '../../../../shared/replication/record.ts';
import { type Client, STACK } from '../client.ts';
import { CSI_DRIVER } from '../world/storage.ts';
import type { World } from '../world/world.ts';
import { DNS_SETTINGS } from '../world/zone.ts';
import { REPLICATED } from './specs.ts';

export type Scene = Readonly<{ world: World; client: Client; specs: readonly ServiceSpec[] }>;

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
  'zero replicas': [
    0.15,
    ({ world, client, specs }) =>
      client.update(world.random.pick(specs).name, (live) =>
        live.mode?.$case === 'replicated' ? withReplicas(live, 0) : live,
      ),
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
};

/** Starts to move or to convert a local volume, and returns during the transfer. Reports whether there is one. */
export async function startTransfer({ world, client, specs }: Scene): Promise<boolean> {
  const { random, store } = world;
  const records = [...store.all('location')].filter(({ volume, nodeId }) =>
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
