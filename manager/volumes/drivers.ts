import { type Node, NodeState, type Volume } from '../../shared/gen/shoal/v1/objects.ts';
import type { CsiDriver, Topology } from '../../shared/gen/shoal/v1/storage.ts';
import { driverOn, isWithin } from '../model/claims.ts';
import { isDrill } from '../model/drill.ts';
import type { ReadView } from '../store/types.ts';

export type Instance = Readonly<{ node: Node; driver: CsiDriver }>;

/** Returns the nodes that list the volume's driver, including those that are down, ordered by id. */
export function instancesOf(view: ReadView, volume: Volume): Instance[] {
  const instances: Instance[] = [];
  for (const node of view.all('node')) {
    const driver = driverOn(node, volume);
    if (driver !== undefined) instances.push({ node, driver });
  }
  return instances.sort((a, b) => (a.node.id < b.node.id ? -1 : 1));
}

/** Returns the running controllers that can manage a volume, in order of preference. */
export function controllersOf(view: ReadView, volume: Volume): Instance[] {
  // The volumes of a drill belong to the original cluster.
  if (isDrill(view)) return [];
  const instances = instancesOf(view, volume);
  const within = (list: readonly Instance[], allowed: readonly Topology[] = []) =>
    allowed.length === 0
      ? []
      : list.filter(({ driver }) => driver.node && isWithin(driver.node.topology, allowed));
  // A driver with node-local storage reports one node as the topology. Its other instances do not have the volume, and
  // would report success for deleting it.
  const [home, ...others] = within(instances, volume.info?.accessible);
  const isLocal = home?.driver.controller === true && others.length === 0;
  const running = (isLocal ? [home] : instances).filter(
    ({ node, driver }) => driver.controller && node.status?.state === NodeState.READY,
  );
  // Each volume starts at another controller, which spreads node-local volumes over the nodes.
  const offset = [...volume.id].reduce((sum, char) => sum + char.charCodeAt(0), 0);
  const start = offset % Math.max(1, running.length);
  const rotated = [...running.slice(start), ...running.slice(0, start)];
  const topologies = [volume.info?.accessible, volume.spec?.preferred, volume.spec?.requisite];
  return [...new Set([...topologies.flatMap((allowed) => within(rotated, allowed)), ...rotated])];
}

export function fencesByDetach(driver: CsiDriver): boolean {
  return driver.fencesByDetach && driver.capabilities.includes('PUBLISH_UNPUBLISH_VOLUME');
}
