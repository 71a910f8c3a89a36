import { ShoalError } from '../../../../shared/errors.ts';
import {
  type Network,
  type NetworkSpec,
  type TaskSpec,
  TaskState,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import { newId } from '../../../../shared/ids.ts';
import { routesOf } from '../../../../shared/model/http/routes.ts';
import { routesOfTask } from '../../../../shared/model/http/service-routes.ts';
import { isAttachment } from '../../../../shared/model/network/attachment.ts';
import { cidrsOverlap, formatCidr } from '../../../../shared/model/network/cidr.ts';
import { requestedVxlanId } from '../../../../shared/model/network/network-options.ts';
import { precondition } from '../../../model/errors.ts';
import { find } from '../../../model/find.ts';
import { checkVersionGates } from '../../../model/version-gates.ts';
import { ANY_ROUTE } from '../../../store/route-keys.ts';
import { createAction, removeAction } from '../../../store/tables.ts';
import type { ReadView } from '../../../store/types.ts';
import type { ControlDeps } from '../deps.ts';
import { checkNetworkSpec, completeNetworkSpec, subnetsOf } from '../validation/network-spec.ts';

export async function createNetwork(
  { store, writer, random }: ControlDeps,
  given: NetworkSpec,
  signal?: AbortSignal,
): Promise<string> {
  const spec = completeNetworkSpec(given);
  checkNetworkSpec(spec);
  if (store.byName('network', spec.name) !== undefined) {
    throw new ShoalError('already-exists', `network with name ${spec.name} already exists`);
  }
  if (spec.ingress) checkNoIngress(store);
  checkOverlap(store, spec);
  checkVxlan(store, spec);
  const network: Network = {
    id: newId(random),
    meta: undefined,
    spec,
    vni: 0,
    ipam: [],
    allocationError: '',
  };
  const required = checkVersionGates(store, 'network', spec);
  await writer.write([...required, createAction('network', network)], signal);
  return network.id;
}

export async function removeNetwork(
  { store, writer }: ControlDeps,
  reference: string,
  signal?: AbortSignal,
): Promise<void> {
  const network = find(store, 'network', reference);
  checkUnused(store, network);
  await writer.write([removeAction('network', network.id)], signal);
}

function checkNoIngress(view: ReadView): void {
  for (const network of view.all('network')) {
    if (network.spec?.ingress) {
      throw new ShoalError(
        'already-exists',
        `ingress network (${network.id}) is already present: remove it first`,
      );
    }
  }
}

/** Rejects overlapping subnets, which could give two tasks the same address on a node that has both networks. */
function checkOverlap(view: ReadView, spec: NetworkSpec): void {
  const wanted = subnetsOf(spec.ipam);
  if (wanted.length === 0) return;
  for (const other of view.all('network')) {
    for (const otherSubnet of subnetsOf([...other.ipam, ...(other.spec?.ipam ?? [])])) {
      const overlapping = wanted.find((subnet) => cidrsOverlap(subnet, otherSubnet));
      if (overlapping !== undefined) {
        throw precondition(
          `Pool overlaps with other one on this address space: ${formatCidr(overlapping)} overlaps with ${formatCidr(otherSubnet)} of network ${other.spec?.name}`,
        );
      }
    }
  }
}

function checkVxlan(view: ReadView, { driverOptions }: NetworkSpec): void {
  const requested = requestedVxlanId(driverOptions);
  if (requested === undefined) return;
  for (const { vni, spec } of view.all('network')) {
    if (vni !== requested && requestedVxlanId(spec?.driverOptions) !== requested) continue;
    throw precondition(`VXLAN ID ${requested} is in use by network ${spec?.name}`);
  }
}

/**
 * Throws if a service or task uses the network. Tasks that are stopping do not count, because they detach
 * automatically.
 */
function checkUnused(view: ReadView, { id, spec: networkSpec }: Network): void {
  const name = networkSpec?.name ?? id;
  const [publisher] = networkSpec?.ingress
    ? [
        ...view.byKey('service', 'publishMode', 'ingress'),
        ...view.byKey('service', 'route', ANY_ROUTE),
      ]
    : [];
  if (publisher !== undefined) {
    throw precondition(
      `ingress network cannot be removed because service ${publisher.spec?.name} (${publisher.id}) depends on it`,
    );
  }
  const [user] = view.byKey('service', 'network', id);
  if (user !== undefined) {
    throw precondition(`network ${name} is in use by service ${user.spec?.name}`);
  }
  const isAttached = (spec: TaskSpec | undefined) =>
    spec?.networks.some(({ target }) => target === id) === true;
  // Tasks stay attached to the ingress network after their service has lost its routes.
  const isIngress = networkSpec?.ingress === true;
  for (const { specs, labelSets, tasks } of view.taskGroups()) {
    const hadRoutes = isIngress && labelSets.keys().some((labels) => routesOf(labels).length > 0);
    if (!hadRoutes && !specs.keys().some(isAttached)) continue;
    for (const task of tasks.values()) {
      const isOwned = isAttachment(task) || view.get('service', task.serviceId) !== undefined;
      const wanted = task.desiredState <= TaskState.RUNNING && isOwned;
      const live = (task.status?.state ?? 0) <= TaskState.RUNNING;
      if (
        wanted &&
        live &&
        (isAttached(task.spec) || (hadRoutes && routesOfTask(task).length > 0))
      ) {
        throw precondition(`network ${name} is in use by task ${task.id}`);
      }
    }
  }
}
