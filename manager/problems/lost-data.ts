// The rule about tasks that wait for their data.

import { humanDuration } from '../../shared/docker/duration.ts';
import {
  type Node,
  NodeAvailability,
  NodeState,
  type Service,
  type Task,
} from '../../shared/gen/shoal/v1/objects.ts';
import { isOnNode } from '../../shared/model/service/task-state.ts';
import { retiredText } from '../../shared/reasons/text.ts';
import { displayName } from '../model/find.ts';
import { isDown, meets } from '../model/nodes/node-state.ts';
import { availabilityGroupOf, otherMembersOf } from '../model/services/availability-group.ts';
import { hostnameOf } from '../model/volumes/claims.ts';
import { lastBackupOf } from '../model/volumes/last-backups.ts';
import { nameOf } from '../model/volumes/locations/bindings.ts';
import { placedLocations } from '../model/volumes/locations/placed.ts';
import { isActive, setOfTask, type VolumeSet } from '../model/volumes/locations/volume-set.ts';
import { lossText, lostLocations } from '../safety/home.ts';
import { retiredMounts } from '../safety/retired-data.ts';
import { transferOfService } from '../safety/transfers.ts';
import type { ReadView } from '../store/types.ts';
import type { Facts, Finding } from './finding.ts';
import { replaceText } from './lost-node.ts';

/** A change of the node that the remedy names does not evaluate the service. */
const RECHECK_MS = 30_000;

/** Detects a task that waits for the lost node of its local volume, or at a retired copy. */
export function dataUnavailable(facts: Facts, service: Service, tasks: readonly Task[]): Finding {
  const { view, nowMs } = facts;
  const retired = tasks.some(isUnassigned) ? retiredFinding(view, service) : undefined;
  if (retired !== undefined) return retired;
  for (const task of tasks) {
    const set = isActive(task) && task.nodeId === '' ? setOfTask(view, service, task) : undefined;
    const [lost] = set ? lostLocations(view, set) : [];
    if (set === undefined || lost === undefined) continue;
    const sinceMs = facts.active('data-unavailable', service.id)?.sinceMs ?? nowMs;
    const start = view.get('node', lost.nodeId)
      ? `${replaceText(view, lost.nodeId)}, or continue without a new server: `
      : '';
    return {
      cause: lossText(view, lost),
      remedy: start + recoveryText(view, set, sinceMs),
      recheckAtMs: nowMs + RECHECK_MS,
    };
  }
  return {};
}

function isUnassigned(task: Task): boolean {
  return isActive(task) && !isOnNode(task);
}

/** A release that is about to change the service needs no remedy. */
function retiredFinding(view: ReadView, service: Service): Finding | undefined {
  const [mount] = retiredMounts(view, service.spec);
  if (mount === undefined || transferOfService(view, service)) return undefined;
  const { identity, copy } = mount;
  const node = hostnameOf(view, copy.nodeIds[0] ?? '');
  return {
    cause: `the service mounts outdated data: ${retiredText(copy.source, identity.name)}`,
    remedy: `deploy the service with ${identity.name} to use the current data, or run "shoal volume use ${copy.source} ${node}" to return to the earlier data`,
  };
}

/** Returns how to continue without the lost node. A backup's age is that at the loss, so the text does not change. */
function recoveryText(view: ReadView, set: VolumeSet, lostAtMs: number): string {
  const lost = lostLocations(view, set).map((one) => ({ ...one, backup: lastBackupOf(view, one) }));
  const group = survivingGroupOf(view, set);
  const backups = lost.flatMap(({ backup }) => backup ?? []);
  const node = successorOf(view, set);
  const steps: string[] = [];
  if (node === undefined)
    steps.push("add a node that meets the service's constraints, or change them");
  if (group !== undefined) {
    const empty = lost.map(({ volume }) => `"shoal volume use ${volume} --empty"`).join(' and ');
    const rejoin = `replace the member in the database's own membership, and run ${empty}. Do not restore its backup, because the other members of availability group ${group} have newer data`;
    return [...steps, rejoin].join(', and ');
  }
  const to = node ? displayName('node', node) : 'NODE';
  // A restored state was written before the volumes of its run, so it names their previous backups.
  if (view.cluster()?.spec?.backupSchedule?.suspended) {
    const lists = lost.map(({ volume }) => `"shoal backup ls --volume ${volume}"`).join(' and ');
    const restore = `find the newest backup with ${lists}, and run "shoal backup restore BACKUP --replace --node ${to}"`;
    return [...steps, restore].join(', and ');
  }
  if (backups.length > 0) {
    const names = backups.map(({ name }) => name).join(' ');
    const age = humanDuration(lostAtMs - Math.min(...backups.map(({ atMs }) => atMs)));
    steps.push(
      `run "shoal backup restore ${names} --replace --node ${to}" to return to the newest backup, taken ${age.toLowerCase()} before the loss`,
    );
  }
  const hasTarget = Boolean(view.cluster()?.spec?.backupSchedule?.target);
  for (const { volume } of lost.filter(({ backup }) => backup === undefined)) {
    const empty = `run "shoal volume use ${volume} --empty" to start without the data`;
    steps.push(
      hasTarget
        ? `look for an earlier backup with "shoal backup ls --volume ${volume}", because the last run has none. If there is none, ${empty}`
        : `${empty}, because no backups are scheduled`,
    );
  }
  return steps.join(', and ');
}

/** Returns the availability group of a set's services, if a member has its data on a node that is up. */
function survivingGroupOf(view: ReadView, set: VolumeSet): string | undefined {
  const hasData = (member: Service) =>
    view
      .byKey('location', 'service', nameOf(member))
      .some(({ nodeId }) => !isDown(view.get('node', nodeId)));
  return set.members
    .filter(({ service }) => [service, ...otherMembersOf(view, service)].some(hasData))
    .map(({ service }) => availabilityGroupOf(service))
    .find(Boolean);
}

/** Returns the node with the other volumes of the set, or else the suitable node with the fewest volumes. */
function successorOf(view: ReadView, set: VolumeSet): Node | undefined {
  const suits = (node: Node) =>
    node.status?.state === NodeState.READY &&
    node.spec?.availability === NodeAvailability.ACTIVE &&
    set.members.every(({ service }) =>
      meets(service.spec?.task?.placement?.constraints ?? [], node),
    );
  const rank = ({ id }: Node) =>
    placedLocations(set).some(({ nodeId }) => nodeId === id)
      ? -1
      : view.countByKey('location', 'node', id);
  return [...view.sorted('node', suits)].sort((a, b) => rank(a) - rank(b))[0];
}
