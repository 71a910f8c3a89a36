import type { Node, Task, Volume, VolumeClaim } from '../../../shared/gen/shoal/v1/objects.ts';
import { ClaimState, type CsiDriver, type Topology } from '../../../shared/gen/shoal/v1/storage.ts';
import { CSI_ID_LABEL, CSI_TYPE_LABEL } from '../../../shared/labels/names.ts';
import { isClusterMount, REPLICATED_DRIVER } from '../../../shared/model/volume/cluster-mounts.ts';
import type { ReadView } from '../../store/types.ts';
import { isHeld } from '../nodes/items.ts';
import { isDown } from '../nodes/node-state.ts';

/** The part of the store that decisions about claims read. */
export type StorageView = Pick<ReadView, 'get' | 'byKey' | 'tasksOfNode' | 'tasksOfService'>;

/** The `fencedBy` of a published claim that predates a restore. */
export const RESTORED = 'restore';
/** A generation above all others. A released claim with it makes the node undo whichever mount it has. */
export const ANY_GENERATION = Number.MAX_SAFE_INTEGER;

export function claimId(volumeId: string, nodeId: string): string {
  return `${volumeId}/${nodeId}`;
}

/** Reports whether the claim is being undone. A released claim accepts no task, and is never published again. */
export function isReleased({ state }: VolumeClaim): boolean {
  return state > ClaimState.PUBLISHED;
}

/** Reports whether the claim predates a restore or was created by one, so that the node's real use is unknown. */
export function isUnverified({ fencedBy, generation }: VolumeClaim): boolean {
  return fencedBy === RESTORED || generation === ANY_GENERATION;
}

export function isReplicated({ spec }: Volume): boolean {
  return spec?.driver === REPLICATED_DRIVER;
}

/** Reports whether the volume can have only one claim at a time. */
export function isSingleNode(volume: Volume): boolean {
  return volume.spec?.access?.scope !== 'multi' || sharingOf(volume) === 'none';
}

export function sharingOf({ spec }: Volume): string {
  return spec?.access?.sharing || 'none';
}

export function hostnameOf(view: Pick<StorageView, 'get'>, nodeId: string): string {
  return view.get('node', nodeId)?.description?.hostname || nodeId;
}

export function usesVolume(task: Task, volumeId: string): boolean {
  return task.volumes?.attachments.some((each) => each.volumeId === volumeId) ?? false;
}

/** Reports whether the task mounts the volume for writing. */
export function writesTo(task: Task, volumeId: string): boolean {
  const mounts = task.spec?.container?.mounts ?? [];
  return (task.volumes?.attachments ?? []).some(
    (attachment) =>
      attachment.volumeId === volumeId &&
      mounts.some(
        (one) => isClusterMount(one) && one.target === attachment.target && !one.readOnly,
      ),
  );
}

/** Returns the tasks on a node that use the volume and have not terminated. */
export function usersOn(view: StorageView, volumeId: string, nodeId: string): Task[] {
  return [...view.tasksOfNode(nodeId)].filter((task) => usesVolume(task, volumeId) && isHeld(task));
}

/** Reports whether the task's node has a claim on one of the task's volumes. */
export function hasClaim(view: Pick<StorageView, 'get'>, { volumes, nodeId }: Task): boolean {
  const attachments = volumes?.attachments ?? [];
  return attachments.some(({ volumeId }) => view.get('claim', claimId(volumeId, nodeId)));
}

export function driverOn(node: Node | undefined, { spec }: Volume): CsiDriver | undefined {
  return node?.description?.storage?.csi.find(({ name }) => name === spec?.driver);
}

/** Reports whether a node's topology has all segments of one of the `allowed` topologies. An empty list allows all. */
export function isWithin(topology: Topology | undefined, allowed: readonly Topology[]): boolean {
  const own = topology?.segments ?? {};
  const matches = ({ segments }: Topology) =>
    Object.entries(segments).every(([key, value]) => own[key] === value);
  return allowed.length === 0 || allowed.some(matches);
}

/** Reports whether a node has a claim that it cannot undo without the CSI node plugin that a service runs. */
export function needsPlugin(
  view: Pick<StorageView, 'get' | 'byKey'>,
  nodeId: string,
  serviceLabels: Readonly<Record<string, string>>,
): boolean {
  const driver = serviceLabels[CSI_ID_LABEL];
  if (driver === undefined || serviceLabels[CSI_TYPE_LABEL] === 'controller') return false;
  return view
    .byKey('claim', 'node', nodeId)
    .some(({ volumeId }) => view.get('volume', volumeId)?.spec?.driver === driver);
}

/** Explains what a claim waits for. Returns undefined if the claim is published on a live node and has no problem. */
export function claimObstacle(view: StorageView, claim: VolumeClaim): string | undefined {
  const name = view.get('volume', claim.volumeId)?.spec?.name ?? claim.volumeId;
  const host = hostnameOf(view, claim.nodeId);
  const because = claim.problem === '' ? '' : `: ${claim.problem}`;
  switch (claim.state) {
    case ClaimState.PENDING_PUBLISH:
      return `volume ${name} is being attached to ${host}${because}`;
    case ClaimState.PUBLISHED:
      if (isDown(view.get('node', claim.nodeId))) {
        return `volume ${name} is mounted on ${host}, which is down: ${fenceAdvice(view, claim)}`;
      }
      return because === '' ? undefined : `volume ${name} has a problem on ${host}${because}`;
    case ClaimState.PENDING_NODE_UNPUBLISH:
      if (!isDown(view.get('node', claim.nodeId))) {
        return `volume ${name} is still mounted on ${host}${because}`;
      }
      return isUnverified(claim)
        ? `the cluster was restored, and volume ${name} might be mounted on ${host}, which is down: ${fenceAdvice(view, claim)}`
        : `volume ${name} might still be mounted on ${host}, which is down: ${fenceAdvice(view, claim)}`;
    default:
      return `volume ${name} is being detached from ${host}${because}`;
  }
}

function fenceAdvice(view: StorageView, { volumeId, nodeId, leaseMs }: VolumeClaim): string {
  const volume = view.get('volume', volumeId);
  if (volume !== undefined && isReplicated(volume)) {
    return volume.problem || 'waiting for the other copy to take over';
  }
  if (leaseMs > 0) return "waiting for the lease of the node's watchdog to expire";
  return `bring the node back, or power it off and run "shoal volume detach ${volume?.spec?.name} ${hostnameOf(view, nodeId)}"`;
}

/** Reports whether a task must stop because one of its cluster volumes is drained, or was taken from its node. */
export function losesVolume(storage: StorageView | undefined, { volumes, nodeId }: Task): boolean {
  if (volumes === undefined || storage === undefined) return false;
  return volumes.attachments.some(({ volumeId }) => {
    const claim = storage.get('claim', claimId(volumeId, nodeId));
    if (claim === undefined || isReleased(claim)) return true;
    const volume = storage.get('volume', volumeId);
    // A claim from before a restore admits no task, so the tasks that share it would block each other's replacements.
    if (volume && isUnverified(claim) && sharingOf(volume) !== 'none') return true;
    return volume?.spec?.availability === 'drain';
  });
}
