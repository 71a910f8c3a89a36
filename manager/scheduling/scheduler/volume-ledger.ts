import type {
  Mount,
  Node,
  Task,
  Volume,
  VolumeClaim,
} from '../../../shared/gen/shoal/v1/objects.ts';
import type { VolumeAttachment } from '../../../shared/gen/shoal/v1/storage.ts';
import { isPreStart } from '../../../shared/model/service/pre-start.ts';
import { slotName } from '../../../shared/model/service/task-name.ts';
import { isWanted } from '../../../shared/model/service/task-state.ts';
import { clusterMounts, groupOfSource } from '../../../shared/model/volume/cluster-mounts.ts';
import {
  claimId,
  claimObstacle,
  driverOn,
  hostnameOf,
  isReleased,
  isReplicated,
  isSingleNode,
  isUnverified,
  isWithin,
  type StorageView,
  sharingOf,
  usersOn,
  writesTo,
} from '../../model/volumes/claims.ts';
import { replicatedRefusal } from '../../model/volumes/replicated-placement.ts';
import { volumesOfSource } from '../../model/volumes/volumes.ts';
import { ownVolumeId, type Reservation, reservationsOf } from './volume-reservations.ts';

/** The volumes that one mount can use, in order of preference. */
type MountOptions = Readonly<{ mount: Mount; volumes: readonly Volume[] }>;
/** The volumes that a task can use on some node, or why it has to wait on every node. */
export type VolumeOptions = readonly MountOptions[] | string;

/** Applies the rules of cluster volumes to the stored claims and to the placements of one round. */
export class VolumeLedger {
  /** Grows with each placement, which invalidates the earlier results of `optionsOf`. */
  version = 0;
  readonly #view: StorageView;
  /** The tasks that were placed in this round, by volume id. */
  readonly #placed = new Map<string, Task[]>();
  /** The volumes that were placed in this round, by node id. */
  readonly #placedOn = new Map<string, Set<string>>();
  readonly #storedUsers = new Map<string, readonly Task[]>();
  /** By group, and then by volume id. */
  readonly #reservations = new Map<string, ReadonlyMap<string, readonly Reservation[]>>();

  constructor(view: StorageView) {
    this.#view = view;
  }

  /** Applies the rules that do not depend on the node. Mounts that name a volume come before those that name a group. */
  optionsOf(task: Task): VolumeOptions {
    const isGroup = ({ source }: Mount) => Number(groupOfSource(source) !== undefined);
    const options: MountOptions[] = [];
    for (const mount of clusterMounts(task.spec).sort((a, b) => isGroup(a) - isGroup(b))) {
      const candidates = this.#candidates(task, mount);
      const obstacles = candidates.map((volume) => this.#obstacle(task, mount, volume));
      const volumes = candidates.filter((_, at) => obstacles[at] === undefined);
      if (volumes.length === 0) return noVolume(mount, obstacles);
      options.push({ mount, volumes });
    }
    return options;
  }

  /** Returns the volumes that the task would use on a node, or why it cannot run there. */
  choose(task: Task, options: VolumeOptions, node: Node): VolumeAttachment[] | string {
    if (typeof options === 'string') return options;
    const chosen: VolumeAttachment[] = [];
    for (const { mount, volumes } of options) {
      const { source, target } = mount;
      const isGroup = groupOfSource(source) !== undefined;
      let refusal: string | undefined;
      const volume = volumes.find((one) => {
        // Two mounts of one group get different volumes.
        if (isGroup && chosen.some(({ volumeId }) => volumeId === one.id)) return false;
        const found =
          this.#companionRefusal(node, task, mount, one) ??
          this.#refusalOn(node, task, one, chosen);
        refusal ??= found;
        return found === undefined;
      });
      if (volume === undefined) return noVolume(mount, [refusal ?? 'the task needs another one']);
      chosen.push({ volumeId: volume.id, source, target });
    }
    return chosen;
  }

  /** Records a placement on a node that has passed the volume filter of `like`. Returns the task with its volumes. */
  place(task: Task, node: Node, like = task): Task {
    const attachments = this.choose(like, this.optionsOf(like), node);
    if (typeof attachments === 'string') throw new Error(`cannot place a task: ${attachments}`);
    const placed = { ...task, volumes: { attachments, previous: [], previousNodeId: '' } };
    const onNode = this.#placedOn.get(node.id) ?? new Set();
    for (const { volumeId } of attachments) {
      const tasks = this.#placed.get(volumeId) ?? [];
      tasks.push({ ...placed, nodeId: node.id });
      this.#placed.set(volumeId, tasks);
      onNode.add(volumeId);
    }
    this.#placedOn.set(node.id, onNode);
    this.version += 1;
    return placed;
  }

  /** Returns the node of the slot's previous task, if the task's previous volumes are still attached there. */
  previousNodeOf({ volumes }: Task): string | undefined {
    if (volumes === undefined || volumes.previous.length === 0) return undefined;
    const isAttached = ({ volumeId }: VolumeAttachment) => {
      const claim = this.#view.get('claim', claimId(volumeId, volumes.previousNodeId));
      return claim !== undefined && !isReleased(claim);
    };
    return volumes.previous.every(isAttached) ? volumes.previousNodeId : undefined;
  }

  /** A slot waits for the volume of a group that it had before, because another volume would not have its data. */
  #candidates(task: Task, mount: Mount): readonly Volume[] {
    const volumes = volumesOfSource(this.#view, mount.source);
    if (volumes.length < 2) return volumes;
    const ownId = ownVolumeId(task, mount);
    const own = volumes.find(({ id }) => id === ownId);
    const isGivenUp = own?.pendingDelete || own?.spec?.availability === 'drain';
    if (own !== undefined && !isGivenUp && !this.#isTaken(task, own)) return [own];
    return volumes.toSorted((a, b) => (nameOf(a) < nameOf(b) ? -1 : 1));
  }

  /** Reports whether a task of another slot has taken over the volume. */
  #isTaken(task: Task, volume: Volume): boolean {
    const sharing = sharingOf(volume);
    if (sharing !== 'none' && sharing !== 'onewriter') return false;
    return this.#users(volume, task).some(
      (other) =>
        isWanted(other.desiredState) &&
        (sharing === 'none' || writesTo(other, volume.id)) &&
        slotName(other) !== slotName(task) &&
        !areCompanions(task, other),
    );
  }

  /** Returns a task of another slot that has this volume of a group, or had it last, and cannot share it with `mount`. */
  #reservedBy(task: Task, mount: Mount, volume: Volume): Task | undefined {
    const group = volume.spec?.group ?? '';
    if (group === '' || ownVolumeId(task, mount) === volume.id) return undefined;
    const known = this.#reservations.get(group) ?? reservationsOf(this.#view, group);
    this.#reservations.set(group, known);
    const conflicts = (other: Reservation) =>
      isExclusive(volume, mount) &&
      isExclusive(volume, other.mount) &&
      !areCompanions(task, other.task);
    return known.get(volume.id)?.find(conflicts)?.task;
  }

  #obstacle(task: Task, mount: Mount, volume: Volume): string | undefined {
    const unusable = inactiveReason(volume) ?? uncreatedReason(volume);
    if (unusable !== undefined) return unusable;
    const sharing = sharingOf(volume);
    if (sharing === 'readonly' && !mount.readOnly) {
      return `volume ${nameOf(volume)} is shared read-only: add readonly to the mount`;
    }
    const isSingle = isSingleNode(volume);
    if (!isSingle && !isExclusive(volume, mount)) return undefined;
    const rivals = this.#rivals(task, mount, volume);
    const user = rivals.find((other) => !areCompanions(task, other));
    // The stored tasks do not list the writers on a removed node, or those that started after a restored backup.
    const blocking = this.#claims(volume).filter(
      (claim) =>
        this.#view.get('node', claim.nodeId) === undefined ||
        isUnverified(claim) ||
        (isReleased(claim) && (isSingle || claim.nodeId === (user ?? rivals[0])?.nodeId)),
    );
    const first = blocking.find(isReleased) ?? blocking[0];
    if (first !== undefined) return this.#blockedBy(volume, first);
    if (user === undefined) {
      const owner = this.#reservedBy(task, mount, volume);
      return (
        owner &&
        `volume ${nameOf(volume)} is reserved for task ${slotName(owner)}, which used it last`
      );
    }
    const where = `task ${slotName(user)} on ${hostnameOf(this.#view, user.nodeId)}`;
    return isWanted(user.desiredState)
      ? `volume ${nameOf(volume)} is in use by ${where}, and its sharing mode is ${sharing}`
      : `volume ${nameOf(volume)} is in use by ${where}, which is stopping`;
  }

  /** Returns the other tasks whose use of the volume conflicts with the mount. */
  #rivals(task: Task, mount: Mount, volume: Volume): Task[] {
    if (!isExclusive(volume, mount)) return [];
    return this.#users(volume, task).filter(
      (other) => sharingOf(volume) === 'none' || writesTo(other, volume.id),
    );
  }

  /** The only rivals that `#obstacle` accepts are companions, and they must be on the same node. */
  #companionRefusal(node: Node, task: Task, mount: Mount, volume: Volume): string | undefined {
    const other = this.#rivals(task, mount, volume).find(({ nodeId }) => nodeId !== node.id);
    return other && this.#attachedTo(volume, other.nodeId);
  }

  #refusalOn(
    node: Node,
    task: Task,
    volume: Volume,
    chosen: readonly VolumeAttachment[],
  ): string | undefined {
    const own = this.#view.get('claim', claimId(volume.id, node.id));
    if (own && (isReleased(own) || isUnverified(own))) return this.#blockedBy(volume, own);
    const copyRefusal = isReplicated(volume) ? replicatedRefusal(volume, node.id) : undefined;
    if (copyRefusal !== undefined) return copyRefusal;
    if (own !== undefined || this.#placedOn.get(node.id)?.has(volume.id)) return undefined;
    if (isSingleNode(volume)) {
      const holder = this.#claims(volume)[0] ?? this.#placed.get(volume.id)?.[0];
      if (holder !== undefined) return this.#attachedTo(volume, holder.nodeId);
    }
    const driverRefusal = isReplicated(volume) ? undefined : this.#csiRefusal(node, volume, chosen);
    if (driverRefusal !== undefined) return driverRefusal;
    // The node was fenced and has returned. A new claim would give its old task access to the volume again.
    const fenced = usersOn(this.#view, volume.id, node.id).find(({ id }) => id !== task.id);
    return fenced && `task ${slotName(fenced)} has lost volume ${nameOf(volume)} and is stopping`;
  }

  #csiRefusal(node: Node, volume: Volume, chosen: readonly VolumeAttachment[]): string | undefined {
    const driver = volume.spec?.driver;
    const service = driverOn(node, volume)?.node;
    if (service === undefined) return `the node plugin of CSI driver ${driver} is not running`;
    if (!isWithin(service.topology, volume.info?.accessible ?? [])) {
      return `outside the topology of volume ${nameOf(volume)}`;
    }
    if (service.maxVolumes <= 0) return undefined;
    const ids = new Set([
      volume.id,
      ...(this.#placedOn.get(node.id) ?? []),
      ...[...this.#view.byKey('claim', 'node', node.id), ...chosen].map((one) => one.volumeId),
    ]);
    const attached = [...ids].filter((id) => this.#view.get('volume', id)?.spec?.driver === driver);
    if (attached.length <= service.maxVolumes) return undefined;
    return `CSI driver ${driver} has reached its limit of ${service.maxVolumes} volumes per node`;
  }

  #claims({ id }: Volume): VolumeClaim[] {
    return this.#view.byKey('claim', 'volume', id).toSorted((a, b) => (a.id < b.id ? -1 : 1));
  }

  /** Returns the tasks that might be using the volume. A task on a node without a claim has been fenced. */
  #users(volume: Volume, except: Task): readonly Task[] {
    const stored =
      this.#storedUsers.get(volume.id) ??
      this.#claims(volume).flatMap(({ nodeId }) => usersOn(this.#view, volume.id, nodeId));
    this.#storedUsers.set(volume.id, stored);
    return [...stored.filter(({ id }) => id !== except.id), ...(this.#placed.get(volume.id) ?? [])];
  }

  #blockedBy(volume: Volume, claim: VolumeClaim): string {
    return claimObstacle(this.#view, claim) ?? this.#attachedTo(volume, claim.nodeId);
  }

  #attachedTo(volume: Volume, nodeId: string): string {
    return `volume ${nameOf(volume)} is attached to ${hostnameOf(this.#view, nodeId)}`;
  }
}

/**
 * Reports whether one task is a `pre_start` step and the other is a replica of the same service. They can share a
 * single-writer volume on one node, because the old version keeps running during a step.
 */
function areCompanions(a: Task, b: Task): boolean {
  return a.serviceId === b.serviceId && isPreStart(a) !== isPreStart(b);
}

/** Reports whether the mount excludes the other mounts for which this is true. */
function isExclusive(volume: Volume, { readOnly }: Mount): boolean {
  const sharing = sharingOf(volume);
  return sharing === 'none' || (sharing === 'onewriter' && !readOnly);
}

function nameOf({ spec }: Volume): string {
  return spec?.name ?? '';
}

function inactiveReason(volume: Volume): string | undefined {
  if (volume.pendingDelete) return `volume ${nameOf(volume)} is being removed`;
  const availability = volume.spec?.availability || 'active';
  if (availability === 'active') return undefined;
  return `volume ${nameOf(volume)} has the availability ${availability}: run "shoal volume update --availability active ${nameOf(volume)}"`;
}

function uncreatedReason(volume: Volume): string | undefined {
  if (isReplicated(volume) ? volume.replication?.current.length : volume.info) return undefined;
  const because = volume.problem === '' ? '' : `: ${volume.problem}`;
  return `volume ${nameOf(volume)} has not been created yet${because}`;
}

/** Explains why a mount has no volume, given the reasons for each of its candidates. */
function noVolume({ source }: Mount, reasons: readonly (string | undefined)[]): string {
  const group = groupOfSource(source);
  const [first] = reasons;
  if (group === undefined) return first ?? `cluster volume ${source} does not exist`;
  return `no volume of group ${group} is available: ${first ?? 'create one'}`;
}
