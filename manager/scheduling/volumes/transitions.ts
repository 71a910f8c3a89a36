import type { Volume, VolumeClaim } from '../../../shared/gen/shoal/v1/objects.ts';
import { NodeAvailability } from '../../../shared/gen/shoal/v1/objects.ts';
import { ClaimState } from '../../../shared/gen/shoal/v1/storage.ts';
import { isCordoned } from '../../../shared/maintenance/plan.ts';
import { isWanted } from '../../../shared/model/service/task-state.ts';
import { fenceDelayMs } from '../../../shared/model/volume/lease.ts';
import { isDown } from '../../model/nodes/node-state.ts';
import {
  ANY_GENERATION,
  isReleased,
  isReplicated,
  isUnverified,
  usersOn,
} from '../../model/volumes/claims.ts';
import { isUsedByReplacement } from '../../model/volumes/replacements.ts';
import { replicatedRefusal } from '../../model/volumes/replicated-placement.ts';
import type { ReadView } from '../../store/types.ts';
import { controllersOf, fencesByDetach } from './drivers.ts';

/** An unused claim is kept this long, so that a restarted task finds its volume still attached. */
const LINGER_MS = 3_000;

export type Transition =
  | Readonly<{ kind: 'update'; claim: VolumeClaim }>
  | Readonly<{ kind: 'remove' }>
  /** The transition applies once the claim's version has been in the same situation for `delayMs`. */
  | Readonly<{ kind: 'delayed'; delayMs: number; claim: VolumeClaim }>;

/** Returns the change of a claim that needs no call to a driver, if there is one. */
export function transitionOf(
  view: ReadView,
  volume: Volume | undefined,
  claim: VolumeClaim,
): Transition | undefined {
  if (volume === undefined) return { kind: 'remove' };
  return isReplicated(volume) ? ofReplicated(view, volume, claim) : ofCsi(view, volume, claim);
}

/** DRBD fences a replicated volume, so its claims only follow `Replication.primary`. */
function ofReplicated(view: ReadView, volume: Volume, claim: VolumeClaim): Transition | undefined {
  const primary = volume.replication?.primary ?? '';
  const isPrimary = primary === claim.nodeId;
  if (isReleased(claim)) return isPrimary ? undefined : { kind: 'remove' };
  const released = advanced(claim, ClaimState.PENDING_NODE_UNPUBLISH);
  const isDeposed = claim.state === ClaimState.PUBLISHED && primary !== '';
  if (!isPrimary && (isDeposed || replicatedRefusal(volume, claim.nodeId) !== undefined)) {
    return { kind: 'update', claim: released };
  }
  const release = releaseOf(view, volume, claim, released);
  if (release !== undefined || !isPrimary || claim.state === ClaimState.PUBLISHED) return release;
  return { kind: 'update', claim: advanced(claim, ClaimState.PUBLISHED) };
}

function ofCsi(view: ReadView, volume: Volume, claim: VolumeClaim): Transition | undefined {
  if (claim.state === ClaimState.PENDING_CONTROLLER_UNPUBLISH) return undefined;
  const detaching = advanced(claim, ClaimState.PENDING_CONTROLLER_UNPUBLISH);
  if (claim.detachRequested)
    return { kind: 'update', claim: { ...detaching, fencedBy: 'operator' } };
  // A node mounts a volume only after the claim is published, so a pending claim has nothing to undo on the node.
  if (claim.state === ClaimState.PENDING_PUBLISH) return releaseOf(view, volume, claim, detaching);
  if (claim.state === ClaimState.PUBLISHED) {
    const generation = isUnverified(claim) ? ANY_GENERATION : claim.generation;
    const released = advanced({ ...claim, generation }, ClaimState.PENDING_NODE_UNPUBLISH);
    return releaseOf(view, volume, claim, released);
  }
  if (!isDown(view.get('node', claim.nodeId))) return undefined;
  if (controllersOf(view, volume).some(({ driver }) => fencesByDetach(driver))) {
    return { kind: 'update', claim: { ...detaching, fencedBy: 'detach' } };
  }
  if (claim.leaseMs === 0) return undefined;
  const delayMs = fenceDelayMs(claim.leaseMs);
  return { kind: 'delayed', delayMs, claim: { ...detaching, fencedBy: 'watchdog' } };
}

/** Releases a claim that no task needs. A lost node cannot report that its stopping tasks have exited. */
function releaseOf(
  view: ReadView,
  volume: Volume,
  claim: VolumeClaim,
  released: VolumeClaim,
): Transition | undefined {
  const node = view.get('node', claim.nodeId);
  const users = usersOn(view, volume.id, claim.nodeId);
  if (users.some(({ desiredState }) => !isDown(node) || isWanted(desiredState))) return undefined;
  if (!isDown(node) && isUsedByReplacement(view, claim)) return undefined;
  const canReturn =
    !isUnverified(claim) &&
    !isDown(node) &&
    node?.spec?.availability === NodeAvailability.ACTIVE &&
    !isCordoned(node) &&
    (volume.spec?.availability || 'active') === 'active' &&
    [volume.spec?.name ?? '', `group:${volume.spec?.group}`].some(
      (source) => view.countByKey('service', 'volume', source) > 0,
    );
  return canReturn
    ? { kind: 'delayed', delayMs: LINGER_MS, claim: released }
    : { kind: 'update', claim: released };
}

export function advanced(claim: VolumeClaim, state: ClaimState): VolumeClaim {
  return { ...claim, state, problem: '' };
}
