// The rules about volumes and their data.

import type { VolumeRowJson } from '../../shared/docker/api/volume-overview.ts';
import {
  NodeAvailability,
  type Service,
  type Volume,
  type VolumeLocation,
} from '../../shared/gen/shoal/v1/objects.ts';
import { STACK_LABEL } from '../../shared/labels/names.ts';
import { noDestinationRemedy } from '../../shared/maintenance/drain-text.ts';
import { volumeUse } from '../../shared/maintenance/volume-use.ts';
import { isHostPath } from '../../shared/model/volume/bind-paths.ts';
import { isDataMount } from '../../shared/model/volume/classify.ts';
import { clusterMounts, isClusterMount } from '../../shared/model/volume/cluster-mounts.ts';
import { taskSpecOf } from '../../shared/model/volume/kept-mounts.ts';
import { leftDataCause } from '../../shared/model/volume/left-data.ts';
import { useOf, usesOfVolume, volumeKindOf } from '../../shared/model/volume/service-volumes.ts';
import { unmergedOn, unwrittenOn } from '../../shared/model/volume/unwritten.ts';
import { isTrusted, peerOf } from '../../shared/replication/record.ts';
import { isUnselected } from '../../shared/volumes/backup-coverage.ts';
import { volumeHealth } from '../../shared/volumes/health.ts';
import { holdsNothing } from '../../shared/volumes/holds-nothing.ts';
import { NEARLY_FULL_PERCENT } from '../../shared/volumes/row-text.ts';
import { isDown, isLeaving } from '../model/nodes/node-state.ts';
import { hostnameOf } from '../model/volumes/claims.ts';
import { lastBackupsNamed } from '../model/volumes/last-backups.ts';
import { isSpread, nameOf, replicaUsers } from '../model/volumes/locations/bindings.ts';
import { type LocationView, leftCopies } from '../model/volumes/locations/copies.ts';
import { lacksDestination } from '../model/volumes/locations/need.ts';
import { moveText } from '../model/volumes/locations/placed.ts';
import { copiesOfService } from '../model/volumes/locations/service-copies.ts';
import { hasStarted, setOfLocation } from '../model/volumes/locations/volume-set.ts';
import { fromFlag } from '../safety/home.ts';
import { volumesOfTask } from '../safety/written-data.ts';
import { growthObstacle } from '../scheduling/volumes/replicated/growth-obstacle.ts';
import type { ReadView } from '../store/types.ts';
import {
  type Evaluation,
  type Facts,
  type Finding,
  isRestartingAsPlanned,
  UNCHANGED,
  UNOBSERVED,
} from './finding.ts';

const FULL_HYSTERESIS_PERCENT = 5;
/** How long a service's data can lack a backup before the advice becomes a warning. */
const NEW_DATA_MS = 86_400_000;

/** Evaluates a cluster volume, or the record of a local volume. */
export function evaluateVolume(facts: Facts, id: string): Evaluation | undefined {
  const { view } = facts;
  const volume = view.get('volume', id);
  if (volume !== undefined) return evaluateClusterVolume(facts, volume);
  const location = view.get('location', id);
  if (location === undefined) return undefined;
  const user = view.byName('service', location.bindings[0]?.service ?? '');
  const { move } = location;
  return {
    name: location.volume,
    stack: user?.spec?.labels[STACK_LABEL] ?? '',
    findings: {
      'move-stalled': move?.problem ? moveStalled(view, location) : move ? UNCHANGED : {},
    },
  };
}

function moveStalled(view: ReadView, location: VolumeLocation): Finding {
  const { volume, nodeId, nodeName } = location;
  const isStuck =
    isLeaving(view.get('node', nodeId)) && lacksDestination(view, setOfLocation(view, location));
  return {
    cause: moveText(view, location),
    ...(isStuck && { remedy: noDestinationRemedy(volume, nodeName) }),
  };
}

/** Detects a service that has continued without data that it had written. */
export function dataLeftBehind(view: LocationView, service: Service): Finding {
  for (const { copy } of copiesOfService(view, service)) {
    const oldest = leftCopies(view, copy).findLast((one) => !isEmpty(view, one));
    if (oldest === undefined) continue;
    const { volume, nodeName } = copy;
    // For replicas with separate copies, `--from` would give up the copy that it names.
    const isOfReplicas = replicaUsers(view, copy).length > 0 || isSpread(view, service);
    const use = (node: string) =>
      volumeUse(volume, node + (isOfReplicas ? '' : fromFlag(view, copy)));
    const keep = `run ${use(nodeName)} to ${isEmpty(view, copy) ? 'continue without that data' : 'keep the new data'}`;
    const holder = view.get('node', oldest.nodeId);
    const isActive = holder?.spec?.availability === NodeAvailability.ACTIVE;
    const activate = isActive ? '' : `"shoal node activate ${oldest.nodeName}" and `;
    const back = `run ${activate}${use(oldest.nodeName)} to return to that data`;
    const restore = isHostPath(volume) ? `restore its files on ${nodeName}` : 'restore a backup';
    const first = isDown(holder)
      ? `start ${oldest.nodeName} and ${back}. If it is gone for good, ${restore}`
      : back;
    return {
      cause: leftDataCause(volume, oldest.nodeName),
      remedy: holder
        ? `${first}, or ${keep}`
        : `${oldest.nodeName} was removed, so ${restore}, or ${keep}`,
    };
  }
  return unmergedVolume(view, service);
}

/** Detects an anonymous volume that has lost its slot to another one on the same node. Only its node's report lists it. */
function unmergedVolume(view: LocationView, { id, keptMounts }: Service): Finding {
  const [first] = [...(keptMounts ? view.all('node') : [])]
    .flatMap((node) => unmergedOn(node, id).map((name) => ({ name, nodeId: node.id })))
    .sort((a, b) => (a.name < b.name ? -1 : 1));
  if (first === undefined) return {};
  const [{ name }, host] = [first, hostnameOf(view, first.nodeId)];
  return {
    cause: `two tasks of a replica have written to different volumes, and it runs without the files in volume ${name}, which is on ${host}`,
    remedy: `mount that volume in a container on ${host} to copy the files that you need, and then run "shoal volume rm ${name} --node ${host}"`,
  };
}

function isEmpty(view: LocationView, { nodeId, volume }: VolumeLocation): boolean {
  return holdsNothing(view.get('node', nodeId), volume);
}

/** Detects the volumes of a service that the backup schedule neither selects nor excludes. */
export function backupMissing({ view, nowMs, adjust }: Facts, service: Service): Finding {
  const spec = view.cluster()?.spec;
  const settings = spec?.backupSchedule?.target ? spec.backupSchedule.volumes : undefined;
  // A volume can have a label that its service does not mention, which only its node sees.
  const wasBackedUp = (name: string) =>
    settings?.labeled && lastBackupsNamed(view, name).length > 0;
  const names = [...localRows(view, service), ...clusterRows(view, service)]
    .filter((row) => isUnselected(row, settings) && !wasBackedUp(row.Name))
    .map(({ Name }) => Name);
  if (names.length === 0) return {};
  const cause = `no backup covers ${names.length === 1 ? 'volume' : 'the volumes'} ${names.sort().join(', ')}`;
  const dueMs = adjust(service.meta?.createdAtMs ?? 0) + NEW_DATA_MS;
  const remedy = spec?.backupSchedule?.target && {
    remedy: `run "shoal backup schedule --all-volumes". For data that you can lose, add --exclude ${names[0]}`,
  };
  return {
    cause,
    ...remedy,
    ...(dueMs > nowMs ? { recheckAtMs: dueMs } : { severity: 'warning' }),
  };
}

function evaluateClusterVolume(facts: Facts, volume: Volume): Evaluation {
  const { view } = facts;
  const { id, spec, replication } = volume;
  const nodeOf = (nodeId: string) => view.get('node', nodeId);
  const claims = view.byKey('claim', 'volume', id);
  const { health, message } = volumeHealth(volume, claims, nodeOf);
  const unhealthy = { cause: message || `the volume is ${health}` };
  const isPlanned = replication?.copies.some((copy) => isRestartingAsPlanned(nodeOf(copy)));
  // A degraded volume that starts waiting stays degraded.
  const isDegraded = facts.active('volume-degraded', id)
    ? health === 'degraded' || health === 'waiting'
    : health === 'degraded' && !isPlanned;
  const percent = facts.usedPercent(id);
  const fullPercent =
    NEARLY_FULL_PERCENT - (facts.active('volume-nearly-full', id) ? FULL_HYSTERESIS_PERCENT : 0);
  const findings = {
    'volume-degraded': isDegraded ? unhealthy : {},
    'volume-waiting': health === 'waiting' ? unhealthy : {},
    'writes-stalled': writesStalled(view, volume),
    'volume-nearly-full':
      percent === undefined
        ? UNOBSERVED
        : percent >= fullPercent
          ? nearlyFull(view, volume, percent)
          : {},
  };
  return { name: spec?.name ?? '', stack: spec?.labels[STACK_LABEL] ?? '', findings };
}

/** A host that hangs in its disk can still send heartbeats, so the volume does not fail over. */
function writesStalled(view: ReadView, { replication: record }: Volume): Finding {
  if (!record?.usage?.isStalled) return {};
  const host = hostnameOf(view, record.usage.nodeId);
  const peer = peerOf(record, record.primary);
  const effect = isTrusted(record, peer)
    ? `The volume then continues on ${hostnameOf(view, peer ?? '')}`
    : 'No other node has a current copy, so the volume waits for its return';
  return {
    cause: `reads and writes on ${host} have not completed for a minute`,
    remedy: `reset ${host} from your provider's console, because a normal reboot can hang too. ${effect}. Afterwards, check its disk and its free memory`,
  };
}

function nearlyFull(view: ReadView, volume: Volume, percent: number): Finding {
  const { spec, info, replication } = volume;
  const cause = `the volume is ${percent}% full`;
  const obstacle = growthObstacle(view, volume);
  if (obstacle !== undefined)
    return {
      cause: `${cause}, and ${obstacle.reason}`,
      remedy: `delete files, or ${obstacle.remedy}`,
    };
  const bytes = replication?.capacityBytes || info?.capacityBytes || spec?.requiredBytes;
  if (!bytes) return { cause };
  const size = `${Math.ceil((2 * bytes) / 2 ** 30)}G`;
  return { cause, remedy: `delete files, or run "shoal volume expand ${spec?.name} ${size}"` };
}

/** Returns the writable local volumes that hold data on a node's disk. */
function localRows(view: ReadView, service: Service): VolumeRowJson[] {
  const mounts = (taskSpecOf(service)?.container?.mounts ?? []).filter(
    (mount) => mount.type === 'volume' && !isClusterMount(mount) && mount.source !== '',
  );
  if (mounts.length === 0) return [];
  const records = view.byKey('location', 'service', nameOf(service));
  const isTemplate = (source: string) => source.includes('{{');
  // The volumes of a global service have no records. Those of its binds and images may never have been written.
  const unrecorded = mounts.filter(
    (mount) => !isTemplate(mount.source) && ['named', 'anonymous'].includes(volumeKindOf(mount)),
  );
  const names = new Set(unrecorded.map(({ source }) => source));
  for (const { volume, nodeId, copyId } of records)
    if (
      nodeId !== '' &&
      !isHostPath(volume) &&
      !unwrittenOn(view.get('node', nodeId), volume, copyId)
    )
      names.add(volume);
  const started = [...view.tasksOfService(service.id)].filter(hasStarted);
  return [...names].flatMap((name) => {
    const tasks = started.filter((task) => volumesOfTask(task).includes(name));
    const [use] = usesOfVolume({ services: [service], locations: [] }, name);
    const mount =
      mounts.find(({ source }) => source === name) ??
      mounts.find(({ source, target }) => isTemplate(source) && target === use?.nameInFile) ??
      mounts.find(({ source }) => isTemplate(source));
    const { driver = '', driverOptions = {}, labels = {} } = mount?.volume ?? {};
    const isExternal = !['', 'local'].includes(driver) || Object.keys(driverOptions).length > 0;
    if (use === undefined || isExternal) return [];
    if (mount && !isDataMount(mount, service.spec?.labels)) return [];
    const holders = [...records.filter(({ volume }) => volume === name), ...tasks];
    const nodes = holders.flatMap(({ nodeId }) =>
      nodeId === '' ? [] : [view.get('node', nodeId)],
    );
    if (nodes.length > 0 && nodes.every((node) => holdsNothing(node, name))) return [];
    return rowOf(service, name, labels, use.nameInFile);
  });
}

function clusterRows(view: ReadView, service: Service): VolumeRowJson[] {
  return clusterMounts(service.spec?.task).flatMap((mount) => {
    const { source, readOnly } = mount;
    const spec = readOnly ? undefined : view.byName('volume', source)?.spec;
    if (service.spec === undefined || spec === undefined || spec.access?.block) return [];
    return rowOf(service, source, spec.labels, useOf(service.spec, mount, source).nameInFile);
  });
}

function rowOf(
  service: Service,
  Name: string,
  Labels: VolumeRowJson['Labels'],
  NameInFile: string,
): VolumeRowJson {
  const Users = [
    { Service: nameOf(service), Stack: service.spec?.labels[STACK_LABEL] ?? '', NameInFile },
  ];
  return {
    ID: '',
    Name,
    Driver: 'local',
    Labels,
    Nodes: [],
    Health: 'healthy',
    Message: '',
    Users,
  };
}
