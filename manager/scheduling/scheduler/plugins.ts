import type { Task } from '../../../shared/gen/shoal/v1/objects.ts';
import { isClusterMount } from '../../../shared/model/volume/cluster-mounts.ts';
import type { ReadView } from '../../store/types.ts';

/** Returns the network, volume and log plugins that a task needs, in the `Type/name` format of node descriptions. */
export function pluginsOf(store: ReadView, task: Task): string[] {
  const plugins = new Set<string>();
  for (const { networkId } of task.networks) {
    const driver = store.get('network', networkId)?.spec?.driver;
    if (driver) plugins.add(`Network/${driver}`);
  }
  for (const mount of task.spec?.container?.mounts ?? []) {
    const driver =
      mount.type === 'volume' && !isClusterMount(mount) ? mount.volume?.driver : undefined;
    if (driver) plugins.add(`Volume/${driver}`);
  }
  const log = task.spec?.logDriver?.name;
  if (log && log !== 'none') plugins.add(`Log/${log}`);
  return [...plugins];
}
