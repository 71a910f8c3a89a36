// Decides whether the replicas of a service share one copy of their local volumes and host paths.
import { PLACE_COPIES_LABEL, PLACE_VOLUME_LABEL } from '../../labels/names.ts';
import { isDeployedByShoal } from '../service/lifecycle.ts';

type Labels = Readonly<Record<string, string>>;

export const COPY_MODES = ['one', 'per-node'] as const;

/** Reports whether a service has chosen that all replicas run on one node, and use the volumes there. */
export function sharesOneCopy(labels: Labels | undefined): boolean {
  return labels?.[PLACE_COPIES_LABEL]?.trim() === 'one';
}

/** Reports whether a service has chosen that its replicas use the copy of whichever node they run on. */
export function hasChosenSeparateCopies(labels: Labels | undefined): boolean {
  return labels?.[PLACE_COPIES_LABEL]?.trim() === 'per-node';
}

/**
 * Reports whether the replicas of a service share their data as in Docker Compose, although the service has not chosen.
 * The replicas of Docker's client get the copy of their node, as in Swarm.
 */
export function defaultsToOneCopy(labels: Labels = {}, maxReplicasPerNode = 0): boolean {
  return (
    !(PLACE_COPIES_LABEL in labels) &&
    labels[PLACE_VOLUME_LABEL]?.trim() !== 'ignore' &&
    maxReplicasPerNode === 0 &&
    isDeployedByShoal(labels)
  );
}
