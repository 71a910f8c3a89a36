import { sleep } from '../../../shared/clock.ts';
import { isShoalError } from '../../../shared/errors.ts';
import { NodeState } from '../../../shared/gen/shoal/v1/objects.ts';
import type { Client } from './client.ts';
import { isCurrentVolume } from './oracle/facts.ts';
import type { World } from './world/world.ts';

const STEP_MS = 1_500;

/**
 * Destroys all hosts and recovers the cluster on new ones, with the steps of `shoal backup recover`. Returns undefined
 * if there is no backup. The client must be a concurrent one.
 */
export function loseAndRecover(world: World, client: Client): Promise<void> | undefined {
  const backup = world.backups.newestState();
  if (backup === undefined) return undefined;
  for (const host of world.hosts) host.destroy();
  world.provider.machines.clear();
  return recover(world, client, backup);
}

async function recover(
  world: World,
  client: Client,
  backup: Parameters<World['restore']>[0],
): Promise<void> {
  const step = async (request: () => Promise<unknown>) => {
    for (;;) {
      await sleep(world.clock, STEP_MS);
      try {
        return await request();
      } catch (error) {
        if (!isShoalError(error) || error.code === 'invalid-argument') throw error;
        world.journal.note('operator', `repeats a step of the recovery: ${error.message}`);
      }
    }
  };
  // The calls of the lost leader end first.
  await sleep(world.clock, 5_000);
  world.restore(backup, 1);
  const lost = [...world.store.sorted('node')].filter(
    ({ status }) => status?.state === NodeState.DOWN,
  );
  const newIds = [world.managers[0]?.id ?? '', ...lost.slice(1).map(() => world.addHost().id)];
  const replacements = lost.map(({ id }, index) => ({ lostId: id, newId: newIds[index] ?? '' }));
  await step(() => {
    // The operator replaces a new host that has been lost too.
    for (const one of replacements)
      if (world.host(one.newId).isDestroyed) one.newId = world.addHost().id;
    return client.changeRecovery({ action: 'replace-nodes', replacements });
  });
  for (const { id, volume } of [...world.store.sorted('location', isCurrentVolume)]) {
    await step(async () => {
      const node = world.store.get('node', world.store.get('location', id)?.nodeId ?? '');
      if (node === undefined || world.host(node.id).isDestroyed) return;
      await restoreVolume(world, client, volume, node.id);
    });
  }
  await step(async () => {
    for (const { spec, hold } of [...world.store.sorted('service')])
      if (hold) await client.changeRecovery({ action: 'release', name: spec?.name ?? '' });
    if (world.store.cluster()?.recovery?.isFinished === false)
      await client.changeRecovery({ action: 'finish' });
  });
}

/** Restores the newest backup of a volume on a node, as `shoal backup restore` does. Without a backup, it is empty. */
export async function restoreVolume(
  world: World,
  client: Client,
  volume: string,
  nodeId: string,
): Promise<void> {
  const { disk, tasks } = world.host(nodeId);
  if (tasks.usersOf(volume).length > 0) return;
  disk.put(volume, world.backups.volumes.get(volume) ?? 0);
  await client.changeLocation('restored', volume, nodeId);
}
