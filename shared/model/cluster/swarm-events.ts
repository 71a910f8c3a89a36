import type { WatchEvent } from '../../gen/shoal/v1/control.ts';
import {
  type Autoscaling,
  type Cluster,
  CopyStart,
  type Node,
  NodeRole,
  type Service,
  type StoreObject,
  type Volume,
  type VolumeLocation,
} from '../../gen/shoal/v1/objects.ts';
import { sameValue } from '../equal.ts';
import { changesOnlyFormerVips } from '../network/former-vips.ts';
import { replicasOf } from '../service/replicas.ts';
import { leftDataText } from '../volume/left-data.ts';

/** A cluster change in the format of `docker events`. */
export type SwarmEvent = Readonly<{
  type: string;
  action: string;
  actorId: string;
  attributes: Readonly<Record<string, string>>;
}>;

/** The kinds of objects that produce cluster events. Tasks do not, because their containers produce events instead. */
export const EVENT_KINDS = [
  'service',
  'node',
  'network',
  'secret',
  'config',
  'autoscaling',
  'cluster',
  'volume',
  'location',
] as const;

type EventKind = (typeof EVENT_KINDS)[number];
type Kind = NonNullable<StoreObject['kind']>;
type EventObject = Extract<Kind, { $case: EventKind }>;

/** Converts a store change to events. Most changes that have no Docker equivalent produce none. */
export function swarmEvents(change: WatchEvent): readonly SwarmEvent[] {
  const kind = change.object?.kind ?? change.previous?.kind;
  if (kind?.$case === 'cluster') {
    const before = change.previous?.kind;
    return clusterEvents(before?.$case === 'cluster' ? before.value : undefined, kind.value);
  }
  const event = swarmEvent(change);
  return event === undefined ? [] : [event];
}

/** Returns the events for a change of the cluster object, which come from scheduled backups and node autoscaling. */
export function clusterEvents(before: Cluster | undefined, now: Cluster): SwarmEvent[] {
  const backup = backedUp(now, before);
  const hosts = before === undefined ? [] : poolEvents(before, now);
  return backup === undefined ? hosts : [backup, ...hosts];
}

/** Returns an event for each state change of an autoscaled host: `add`, `join`, `drain`, `remove` or `gone`. */
function poolEvents(before: Cluster, now: Cluster): SwarmEvent[] {
  if (before.hostPool === now.hostPool) return [];
  const events: SwarmEvent[] = [];
  const left = new Map(before.hostPool?.hosts.map((host) => [host.name, host]));
  for (const { name, state, reason, nodeId } of now.hostPool?.hosts ?? []) {
    const was = left.get(name);
    left.delete(name);
    if (was?.state === state) continue;
    const action = POOL_ACTIONS[state] ?? state;
    const attributes = { name, reason, ...(nodeId !== '' && { node: nodeId }) };
    events.push({ type: 'host', action, actorId: name, attributes });
  }
  for (const { name, reason } of left.values()) {
    events.push({ type: 'host', action: 'gone', actorId: name, attributes: { name, reason } });
  }
  return events;
}

const POOL_ACTIONS: Readonly<Record<string, string>> = {
  adding: 'add',
  joined: 'join',
  draining: 'drain',
  removing: 'remove',
};

function swarmEvent(change: WatchEvent): SwarmEvent | undefined {
  const kind = change.object?.kind ?? change.previous?.kind;
  if (kind === undefined || !hasEvents(kind) || kind.$case === 'cluster') return undefined;
  if (kind.$case === 'autoscaling')
    return change.action === 'remove' ? undefined : scaled(kind.value);
  if (kind.$case === 'volume') return volumeEvent(change, kind.value);
  if (kind.$case === 'node' && changesOnlyInternals(change, kind.value)) return undefined;
  if (kind.$case === 'network' && change.action === 'update') {
    const before = change.previous?.kind;
    if (before?.$case === 'network' && changesOnlyFormerVips(before.value, kind.value))
      return undefined;
  }
  if (kind.$case === 'location') {
    const before = change.previous?.kind;
    return locationEvent(before?.$case === 'location' ? before.value : undefined, kind.value);
  }
  const name =
    kind.$case === 'node'
      ? kind.value.spec?.name || (kind.value.description?.hostname ?? '')
      : (kind.value.spec?.name ?? '');
  return {
    type: kind.$case,
    action: change.action,
    actorId: kind.value.id,
    attributes: { name, ...differences(kind, change.previous?.kind) },
  };
}

/** The parts of a node's description that change with its workload, and that its representation in the API does not show. */
const INTERNALS = [
  'contents',
  'images',
  'isCpuSaturated',
  'listeners',
  'peers',
  'written',
] as const;

function changesOnlyInternals({ action, previous }: WatchEvent, node: Node): boolean {
  const before = action === 'update' && previous?.kind?.$case === 'node' && previous.kind.value;
  const internals = ({ description }: Node) => INTERNALS.map((key) => description?.[key]);
  if (!before || sameValue(internals(before), internals(node))) return false;
  const cleared = Object.fromEntries(INTERNALS.map((key) => [key, undefined]));
  const rest = ({ spec, status, description }: Node) => [
    spec,
    status,
    { ...description, ...cleared },
  ];
  return sameValue(rest(before), rest(node));
}

/** Uses the actor and the action names of local volumes. Changes that only record the driver's progress have no event. */
function volumeEvent({ action, previous }: WatchEvent, volume: Volume): SwarmEvent | undefined {
  const { name = '', driver = '' } = volume.spec ?? {};
  const before = action === 'update' && previous?.kind?.$case === 'volume' && previous.kind.value;
  const changes = before ? changed(volumeFacts(before), volumeFacts(volume)) : {};
  const isSame = before && sameValue(before.spec, volume.spec) && Object.keys(changes).length === 0;
  if (isSame) return undefined;
  return {
    type: 'volume',
    action: action === 'remove' ? 'destroy' : action,
    actorId: name,
    attributes: { name, driver, ...changes },
  };
}

/** Returns an event if the current copy of a local volume is now on another node. Docker has no such events. */
export function locationEvent(
  before: VolumeLocation | undefined,
  { volume: name, nodeId, nodeName, start, isArriving }: VolumeLocation,
): SwarmEvent | undefined {
  if (before === undefined || before.nodeId === nodeId || before.nodeId === '') return undefined;
  const isLeft = start === CopyStart.REUSE && !isArriving;
  const action = isLeft || nodeId === '' ? 'start-empty' : isArriving ? 'move' : 'use';
  const attributes = { name, 'node.old': before.nodeName, 'node.new': nodeName };
  const message = isLeft && { message: leftDataText(name, before.nodeName) };
  return { type: 'volume', action, actorId: name, attributes: { ...attributes, ...message } };
}

function volumeFacts({ spec, info, replication, snapshots }: Volume): Record<string, string> {
  return {
    availability: spec?.availability ?? '',
    capacity: String(info?.capacityBytes ?? 0),
    snapshots: String(snapshots.length),
    ...(replication && {
      primary: replication.primary,
      copies: String(replication.current.length),
    }),
  };
}

function hasEvents(kind: Kind): kind is EventObject {
  return (EVENT_KINDS as readonly string[]).includes(kind.$case);
}

/** Returns a `scale` event with the reason why the autoscaler changed a replica count. Docker has no such event. */
function scaled({ id, serviceName, records }: Autoscaling): SwarmEvent | undefined {
  const last = records.at(-1);
  if (last === undefined || last.held || last.from === last.to) return undefined;
  return {
    type: 'service',
    action: 'scale',
    actorId: id,
    attributes: {
      name: serviceName,
      'replicas.old': String(last.from),
      'replicas.new': String(last.to),
      reason: last.reason,
      message: last.message,
    },
  };
}

/** Returns an event if a scheduled backup succeeded or failed. Docker has no such event. */
function backedUp(cluster: Cluster, before: Cluster | undefined): SwarmEvent | undefined {
  const { id, spec, backupStatus: now } = cluster;
  const then = before?.backupStatus;
  const hasFailed = now !== undefined && now.error !== '' && now.failedAtMs !== then?.failedAtMs;
  if (now === undefined || (!hasFailed && now.madeAtMs === (then?.madeAtMs ?? 0))) return undefined;
  return {
    type: 'cluster',
    action: hasFailed ? 'backup-failed' : 'backup',
    actorId: id,
    attributes: {
      name: spec?.name ?? '',
      ...(hasFailed ? { error: now.error } : { backup: now.name, bytes: String(now.bytes) }),
    },
  };
}

function differences(
  now: NonNullable<StoreObject['kind']>,
  before: StoreObject['kind'],
): Record<string, string> {
  if (now.$case === 'service' && before?.$case === 'service') {
    const all = changed(serviceFacts(before.value), serviceFacts(now.value));
    // Docker reports no state before the first update, and does not report that a state is cleared.
    if (all['updatestate.new'] === '') delete all['updatestate.new'];
    if (!all['updatestate.new'] || !all['updatestate.old']) delete all['updatestate.old'];
    const result = now.value.updateStatus?.canaryResult;
    const isNewResult = result !== undefined && result !== before.value.updateStatus?.canaryResult;
    return isNewResult ? { ...all, reason: 'canary-analysis', message: result } : all;
  }
  if (now.$case === 'node' && before?.$case === 'node') {
    const all = changed(nodeFacts(before.value), nodeFacts(now.value));
    const { downRule: rule, message = '' } = now.value.status ?? {};
    return all['state.new'] === 'down' && rule ? { ...all, rule, message } : all;
  }
  return {};
}

function changed(before: Record<string, string>, now: Record<string, string>) {
  return Object.fromEntries(
    Object.keys(now)
      .filter((key) => key in before && before[key] !== now[key])
      .flatMap((key) => [
        [`${key}.new`, now[key] ?? ''],
        [`${key}.old`, before[key] ?? ''],
      ]),
  );
}

function serviceFacts({ spec, updateStatus, moves }: Service): Record<string, string> {
  return {
    updatestate: updateStatus?.state ?? '',
    image: spec?.task?.container?.image ?? '',
    replicas: String(replicasOf(spec) ?? ''),
    moving: moves === undefined ? '' : String(moves.taskIds.length),
  };
}

const AVAILABILITIES = ['active', 'pause', 'drain'];
const NODE_STATES = ['unknown', 'down', 'ready', 'disconnected'];

function nodeFacts(node: Node): Record<string, string> {
  const { spec, status, description, managerStatus, certificateRole } = node;
  return {
    diskpressure: String(Boolean(description?.diskPressure)),
    state: NODE_STATES[status?.state ?? 0] ?? '',
    availability: AVAILABILITIES[spec?.availability ?? 0] ?? '',
    role: certificateRole === NodeRole.MANAGER ? 'manager' : 'worker',
    leader: managerStatus?.leader === true ? 'true' : 'false',
    ...(managerStatus && { reachability: managerStatus.reachable ? 'reachable' : 'unreachable' }),
  };
}
