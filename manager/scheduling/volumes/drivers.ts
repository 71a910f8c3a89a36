import {
  type Node,
  NodeState,
  type Service,
  type Volume,
} from '../../../shared/gen/shoal/v1/objects.ts';
import type { CsiDriver, Topology } from '../../../shared/gen/shoal/v1/storage.ts';
import { CSI_ID_LABEL, CSI_TYPE_LABEL } from '../../../shared/labels/names.ts';
import { sameValue } from '../../../shared/model/equal.ts';
import { driverOn, isWithin } from '../../model/volumes/claims.ts';
import { isDrill } from '../../model/volumes/drill.ts';
import type { ReadView } from '../../store/types.ts';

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
  const home = homeOf(view, volume);
  const atHome = within(instances, home);
  // A driver with node-local storage runs a controller on each node, and reports one node as the topology. Its other
  // controllers do not have the volume, and would report success for deleting it. That also holds while the node's
  // driver restarts and is not listed.
  const isLocal = home.length > 0 && atHome.length <= 1 && !hasCentralController(view, volume);
  const running = (isLocal ? atHome : instances).filter(
    ({ node, driver }) => driver.controller && node.status?.state === NodeState.READY,
  );
  // The leader connects to the controller's node, so a node that can only connect outward is the last choice.
  const reachable = running.filter(({ node }) => !node.description?.inboundProblem);
  // Each volume starts at another controller, which spreads node-local volumes over the nodes.
  const offset = [...volume.id].reduce((sum, char) => sum + char.charCodeAt(0), 0);
  const start = offset % Math.max(1, reachable.length);
  const ordered = [...reachable.slice(start), ...reachable.slice(0, start), ...running];
  const topologies = [volume.info ? home : [], volume.spec?.preferred, home];
  return [...new Set([...topologies.flatMap((allowed) => within(ordered, allowed)), ...ordered])];
}

/** Reports whether only the driver's node service is deployed, as opposed to a controller that is not running. */
export function lacksController(view: ReadView, volume: Volume): boolean {
  const instances = instancesOf(view, volume);
  return (
    instances.length > 0 &&
    instances.every(({ driver }) => !driver.controller) &&
    servicesOf(view, volume).every(({ spec }) => spec?.labels[CSI_TYPE_LABEL] === 'node')
  );
}

export function fencesByDetach(driver: CsiDriver): boolean {
  return driver.fencesByDetach && driver.capabilities.includes('PUBLISH_UNPUBLISH_VOLUME');
}

/** Returns the topologies in which the volume exists, or in which it has to be created. */
function homeOf(view: ReadView, { info, spec, createTopology }: Volume): readonly Topology[] {
  if (info !== undefined) return info.accessible;
  if (createTopology !== undefined) return [createTopology];
  const ofSource = spec?.source && view.get('volume', spec.source.volume)?.info?.accessible;
  return ofSource?.length ? ofSource : (spec?.requisite ?? []);
}

/** Reports whether a controller is deployed apart from the node services, so that it manages the volumes of other nodes. */
function hasCentralController(view: ReadView, volume: Volume): boolean {
  const services = servicesOf(view, volume);
  const ofType = (type: string) =>
    services.filter(({ spec }) => spec?.labels[CSI_TYPE_LABEL] === type);
  const constraintsOf = ({ spec }: Service) => spec?.task?.placement?.constraints ?? [];
  const nodeServices = ofType('node');
  if (nodeServices.length === 0) return ofType('controller').length > 0;
  const runsBesideNodes = (service: Service) =>
    service.spec?.mode?.$case === 'global' &&
    nodeServices.every((other) => sameValue(constraintsOf(other), constraintsOf(service)));
  return ![...ofType('controller'), ...ofType('monolith')].every(runsBesideNodes);
}

function servicesOf(view: ReadView, { spec }: Volume): readonly Service[] {
  return view
    .byKey('service', 'label', CSI_ID_LABEL)
    .filter((service) => service.spec?.labels[CSI_ID_LABEL] === spec?.driver);
}
