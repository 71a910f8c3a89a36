import type { Task } from '../../../shared/gen/shoal/v1/objects.ts';
import { CONFIG_NETWORK_PREFIX } from '../../../shared/model/network/node-local.ts';
import { isClusterMount } from '../../../shared/model/volume/cluster-mounts.ts';
import type { ReadView } from '../../store/types.ts';

/** Returns the plugins and config-only networks that a task needs, in the `Type/name` format of node descriptions. */
export function pluginsOf(store: ReadView, task: Task): string[] {
  const plugins = new Set<string>();
  for (const { networkId } of task.networks) {
    const { driver, configFrom } = store.get('network', networkId)?.spec ?? {};
    if (driver) plugins.add(`Network/${driver}`);
    if (configFrom) plugins.add(CONFIG_NETWORK_PREFIX + configFrom);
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
