// The rule about the members of an availability group.
import {
  NodeAvailability,
  NodeState,
  type Service,
  type VolumeLocation,
} from '../../shared/gen/shoal/v1/objects.ts';
import { isOneOff } from '../../shared/model/service/one-off.ts';
import { isWanted } from '../../shared/model/service/task-state.ts';
import { isHostPath } from '../../shared/model/volume/bind-paths.ts';
import { meets } from '../model/nodes/node-state.ts';
import { availabilityGroupOf, otherMembersOf } from '../model/services/availability-group.ts';
import { replicaTasks } from '../model/services/replica-tasks.ts';
import { hostnameOf } from '../model/volumes/claims.ts';
import { nameOf } from '../model/volumes/locations/bindings.ts';
import { fromFlag } from '../safety/home.ts';
import type { ReadView } from '../store/types.ts';
import { useCommand } from './data-choices.ts';
import type { Facts, Finding } from './finding.ts';

/** A change of another member or of an unused node does not evaluate the service, so a shared node is checked again. */
const RECHECK_MS = 30_000;

/** Detects a member that shares its node with another one, although a node without a member could run it. */
export function groupNotSpread({ view, nowMs }: Facts, service: Service): Finding {
  const group = availabilityGroupOf(service);
  if (group === undefined || service.spec?.mode?.$case === 'global') return {};
  const own = nodesOf(view, service);
  const others = otherMembersOf(view, service).flatMap((member) =>
    nodesOf(view, member).map((nodeId) => ({ name: nameOf(member), nodeId })),
  );
  const neighbor = others.find(({ nodeId }) => own.includes(nodeId));
  if (neighbor === undefined) return {};
  const recheckAtMs = nowMs + RECHECK_MS;
  const used = new Set([...own, ...others.map(({ nodeId }) => nodeId)]);
  const free = [...view.sorted('node')].find(
    (node) =>
      !used.has(node.id) &&
      node.status?.state === NodeState.READY &&
      node.spec?.availability === NodeAvailability.ACTIVE &&
      meets(service.spec?.task?.placement?.constraints ?? [], node),
  );
  if (free === undefined) return { recheckAtMs };
  const location = view
    .byKey('location', 'service', nameOf(service))
    .filter(({ nodeId }) => nodeId === neighbor.nodeId)
    .toSorted((a, b) => Number(isHostPath(b.volume)) - Number(isHostPath(a.volume)))[0];
  const to = hostnameOf(view, free.id);
  const remedyOf = (copy: VolumeLocation) =>
    isHostPath(copy.volume)
      ? `copy the files in ${copy.volume} to ${to}, and run ${useCommand(view, copy, to)}`
      : `run "shoal volume move ${copy.volume}${fromFlag(view, copy)} --to ${to}"`;
  return {
    cause: `it shares ${hostnameOf(view, neighbor.nodeId)} with ${neighbor.name}, so the loss of that node stops several members of availability group ${group}`,
    ...(location && { remedy: remedyOf(location) }),
    recheckAtMs,
  };
}

function nodesOf(view: ReadView, { id }: Service): string[] {
  return replicaTasks(view, id)
    .filter((task) => task.nodeId !== '' && isWanted(task.desiredState) && !isOneOff(task))
    .map(({ nodeId }) => nodeId)
    .sort();
}
