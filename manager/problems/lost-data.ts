// The rule about tasks that wait for their data.

import { humanDuration } from '../../shared/docker/duration.ts';
import {
  type Node,
  NodeAvailability,
  NodeState,
  type Service,
  type Task,
  type VolumeLocation,
} from '../../shared/gen/shoal/v1/objects.ts';
import { PLACE_VOLUME_LABEL } from '../../shared/labels/names.ts';
import { isCordoned } from '../../shared/maintenance/plan.ts';
import { isDeployedByShoal } from '../../shared/model/service/lifecycle.ts';
import { isOnNode } from '../../shared/model/service/task-state.ts';
import { isHostPath } from '../../shared/model/volume/bind-paths.ts';
import { sharesOneCopy } from '../../shared/model/volume/copies.ts';
import { dataText } from '../../shared/model/volume/left-data.ts';
import { stayingText } from '../../shared/model/volume/one-copy-text.ts';
import { retiredText } from '../../shared/reasons/text.ts';
import { displayName, nodeReference } from '../model/find.ts';
import { isDown, meets } from '../model/nodes/node-state.ts';
import { availabilityGroupOf, otherMembersOf } from '../model/services/availability-group.ts';
import { hostnameOf } from '../model/volumes/claims.ts';
import { lastScheduledBackup } from '../model/volumes/last-backups.ts';
import { isSpread, nameOf, usersOf } from '../model/volumes/locations/bindings.ts';
import { currentCopies, isUnwritten } from '../model/volumes/locations/copies.ts';
import { needOf } from '../model/volumes/locations/need.ts';
import { hasRivalCopies, hostPathsOf, placedLocations } from '../model/volumes/locations/placed.ts';
import { oneCopyLimit } from '../model/volumes/locations/service-copies.ts';
import {
  activeTasks,
  isActive,
  setOfTask,
  type VolumeSet,
} from '../model/volumes/locations/volume-set.ts';
import { fromFlag, homeOf, lossText, lostLocations } from '../safety/home.ts';
import { retiredMounts } from '../safety/retired-data.ts';
import { transferOfService } from '../safety/transfers.ts';
import type { ReadView } from '../store/types.ts';
import { isNamedVolume, labelChoice, perNodeChoice, useCommand } from './data-choices.ts';
import type { Facts, Finding } from './finding.ts';
import { replaceText } from './lost-node.ts';

/** A change of the node that the remedy names does not evaluate the service. */
const RECHECK_MS = 30_000;
const ADD_NODE = "add a node that meets the service's constraints, or change them";

/** Detects a task whose data is on a lost node or on several nodes, whose host path is on a drained node, or whose copy is retired. */
export function dataUnavailable(facts: Facts, service: Service, tasks: readonly Task[]): Finding {
  const { view, nowMs } = facts;
  const retired = tasks.some(isUnassigned) ? retiredFinding(view, service) : undefined;
  if (retired !== undefined) return retired;
  const recheckAtMs = nowMs + RECHECK_MS;
  const seen = new Set<number>();
  for (const task of tasks) {
    if (!isActive(task) || task.nodeId !== '' || seen.has(task.slot)) continue;
    const set = setOfTask(view, service, task);
    if (set === undefined) continue;
    for (const member of set.members) if (member.service.id === service.id) seen.add(member.slot);
    const [lost] = lostLocations(view, set);
    if (lost === undefined) {
      const finding = drainedPaths(view, set) ?? splitData(view, set);
      if (finding !== undefined) return { ...finding, recheckAtMs };
      continue;
    }
    const sinceMs = facts.active('data-unavailable', service.id)?.sinceMs ?? nowMs;
    const start = view.get('node', lost.nodeId)
      ? `${replaceText(view, lost.nodeId)}, or continue without a new server: `
      : '';
    return {
      cause: lossText(view, lost),
      remedy: start + recoveryText(view, set, sinceMs) + policyAdvice(view, set, lost),
      recheckAtMs,
    };
  }
  return {};
}

/** Returns the remedy for a task that the node of its data does not accept. */
export function pendingDataRemedy(
  view: ReadView,
  service: Service,
  task: Task,
): string | undefined {
  const set = setOfTask(view, service, task);
  const home = set && homeOf(view, set);
  const [copy] = set ? placedLocations(set) : [];
  if (set === undefined || copy === undefined || home?.kind !== 'node' || home.move)
    return undefined;
  const node = view.get('node', home.nodeId);
  if (node?.spec?.availability !== NodeAvailability.ACTIVE)
    return `run "shoal node activate ${nodeReference(view, home.nodeId)}", because the task waits for ${dataText(copy.volume)} on that node`;
  const hasReplica = activeTasks(set).some(
    ({ serviceId, slot, nodeId }) =>
      serviceId === service.id && slot !== task.slot && nodeId !== '',
  );
  const limit = hasReplica
    ? (oneCopyLimit(view, service) ?? perNodeLimit(view, service, set))
    : undefined;
  const paths = hostPathsOf(set);
  if (limit !== undefined || paths.length === 0) return limit;
  return `run "shoal service explain ${nameOf(service)}" for the reason on ${copy.nodeName}, or ${pathChoices(view, set, paths)}`;
}

/** Describes the copy that more replicas share than `max_replicas_per_node` allows on its node. */
function perNodeLimit(view: ReadView, service: Service, set: VolumeSet): string | undefined {
  const max = service.spec?.task?.placement?.maxReplicasPerNode ?? 0;
  const name = nameOf(service);
  const [{ volume: source } = { volume: '' }] = placedLocations(set)
    .filter(({ bindings }) => bindings.filter((one) => one.service === name).length > max)
    .sort((a, b) => Number(isUnwritten(view, a)) - Number(isUnwritten(view, b)));
  if (max === 0 || source === '') return undefined;
  return stayingText({ service: name, source, waits: true }, perNodeChoice(service, source));
}

/** With `--keep-volumes` and during a reboot, the wait is planned. */
function drainedPaths(view: ReadView, set: VolumeSet): Finding | undefined {
  const paths = hostPathsOf(set).filter(({ nodeId }) => {
    const node = view.get('node', nodeId);
    return (
      node?.spec?.availability === NodeAvailability.DRAIN &&
      !node.spec.keepVolumes &&
      !isCordoned(node)
    );
  });
  const [first] = paths;
  if (first === undefined) return undefined;
  const names = paths.map(({ volume }) => dataText(volume)).join(' and ');
  // A member of a group also waits for a path that it only reads.
  const isGroup = new Set(set.members.map(({ service }) => service.id)).size > 1;
  const hint = isGroup ? '' : '. A path that is mounted read-only keeps no task waiting';
  return {
    cause: `${names} ${paths.length === 1 ? 'is' : 'are'} on ${first.nodeName}, which is drained`,
    remedy: `run "shoal node activate ${nodeReference(view, first.nodeId)}", or ${pathChoices(view, set, paths)}${hint}${policyAdvice(view, set, first)}`,
  };
}

/** Detects data on several nodes that no move will join. Several copies of one name are reported as `copies-separate`. */
function splitData(view: ReadView, set: VolumeSet): Finding | undefined {
  const placed = placedLocations(set);
  const paths = hostPathsOf(set);
  const home = paths[0] ?? placed[0];
  const isApart = ({ nodeId }: VolumeLocation) => nodeId !== home?.nodeId;
  const apart = paths.find(isApart) ?? placed.find(isApart);
  if (home === undefined || apart === undefined || hasRivalCopies(set)) return undefined;
  if (placed.some(({ move }) => move) || needOf(view, set) !== undefined) return undefined;
  const to = nodeReference(view, home.nodeId);
  const place = ({ volume, nodeName }: VolumeLocation) => `${dataText(volume)} is on ${nodeName}`;
  return {
    cause: `${place(home)}, but ${place(apart)}`,
    remedy: isHostPath(apart.volume)
      ? `copy the files in ${apart.volume} from ${apart.nodeName} to ${to} and run ${useCommand(view, apart, to)}`
      : `run "shoal volume move ${apart.volume} --to ${to}${fromFlag(view, apart)}"`,
  };
}

/** Returns how to continue without the node of host paths, which have no backups and do not move. */
function pathChoices(view: ReadView, set: VolumeSet, paths: readonly VolumeLocation[]): string {
  const node = successorOf(view, set, paths);
  const to = node ? nodeReference(view, node.id) : 'NODE';
  const commands = (choice: string) =>
    paths.map((one) => useCommand(view, one, choice)).join(' and ');
  const names = paths.map(({ volume }) => volume).join(' and ');
  const step = node ? '' : `${ADD_NODE}, `;
  return `${step}copy the files in ${names} to ${to} and run ${commands(to)}, or run ${commands('--empty')} to start without them`;
}

/**
 * Returns a sentence about the setting with which the tasks never wait. A named volume of a project gets none, because it is
 * declared to hold data.
 */
function policyAdvice(view: ReadView, set: VolumeSet, awaited: VolumeLocation): string {
  const [user] = usersOf(view, awaited);
  const isAlone = set.members.every(({ service }) => service.id === user?.service.id);
  const labels = user?.service.spec?.labels ?? {};
  if (user === undefined || !isAlone || set.policy !== 'follow' || sharesOneCopy(labels)) return '';
  const { service, data } = user;
  if (data.sharing === 'separate' || isSpread(view, service))
    return `. To let replicas continue with the copy of another node, ${perNodeChoice(service, data.name)}`;
  if (isNamedVolume(service, data.name))
    return isDeployedByShoal(labels)
      ? ''
      : `. To always start on another node without the data, as in Swarm, ${labelChoice(service, PLACE_VOLUME_LABEL, 'prefer')}`;
  return `. If the service has only data that it can lose, such as a cache, ${labelChoice(service, PLACE_VOLUME_LABEL, 'ignore')}`;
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
  const all = lostLocations(view, set);
  const paths = all.filter(({ volume }) => isHostPath(volume));
  const volumes = all.filter((one) => !paths.includes(one));
  if (volumes.length === 0) return pathChoices(view, set, paths);
  const ofVolumes = restoreText(view, set, volumes, lostAtMs);
  return paths.length === 0 ? ofVolumes : `${ofVolumes}. Also ${pathChoices(view, set, paths)}`;
}

function restoreText(
  view: ReadView,
  set: VolumeSet,
  volumes: readonly VolumeLocation[],
  lostAtMs: number,
): string {
  const lost = volumes.map((one) => ({ ...one, backup: lastScheduledBackup(view, one) }));
  const group = survivingGroupOf(view, set);
  const backups = lost.flatMap(({ backup }) => backup ?? []);
  const node = successorOf(view, set, lostLocations(view, set));
  const steps: string[] = [];
  const emptyCommands = lost.map((one) => useCommand(view, one, '--empty')).join(' and ');
  // A node that has a separate copy can run the task, although it cannot take a restore.
  const canShareCopy = node === undefined && successorOf(view, set, []) !== undefined;
  if (canShareCopy && backups.length > 0 && group === undefined)
    return `run ${emptyCommands} to continue with the copy of another node, or add a node for the restore of ${backups.map(({ name }) => name).join(' ')}`;
  if (node === undefined && !canShareCopy) steps.push(ADD_NODE);
  if (group !== undefined) {
    const rejoin = `replace the member in the database's own membership, and run ${emptyCommands}. Do not restore its backup, because the other members of availability group ${group} have newer data`;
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
  for (const copy of lost.filter(({ backup }) => backup === undefined)) {
    const { volume } = copy;
    const empty = `run ${useCommand(view, copy, '--empty')} to start without the data`;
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

/**
 * Returns the node with the other volumes of the set, or else the suitable node with the fewest volumes. A node that has its
 * own copy of one of the `awaited` names is not suitable.
 */
function successorOf(
  view: ReadView,
  set: VolumeSet,
  awaited: readonly VolumeLocation[],
): Node | undefined {
  const taken = new Set(
    awaited.flatMap(({ volume }) => currentCopies(view, volume)).map(({ nodeId }) => nodeId),
  );
  const suits = (node: Node) =>
    !taken.has(node.id) &&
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
