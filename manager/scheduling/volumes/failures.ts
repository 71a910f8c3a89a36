import type { VolumeClaim } from '../../../shared/gen/shoal/v1/objects.ts';
import { isUnverified } from '../../model/volumes/claims.ts';
import type { Step } from './steps.ts';

const CALLS: Readonly<Record<Step['kind'], string>> = {
  create: 'CreateVolume',
  delete: 'DeleteVolume',
  expand: 'ControllerExpandVolume',
  publish: 'ControllerPublishVolume',
  unpublish: 'ControllerUnpublishVolume',
  snapshot: 'CreateSnapshot',
  'delete-snapshot': 'DeleteSnapshot',
};
/** The driver has rejected the request itself, and has created nothing. */
const REJECTED = ['INVALID_ARGUMENT', 'UNIMPLEMENTED', 'OUT_OF_RANGE'];
const PUBLISH_HINTS: Readonly<Record<string, string>> = {
  FAILED_PRECONDITION: ' (the volume might be attached to another node)',
  RESOURCE_EXHAUSTED: ' (the node might have reached its limit of volumes)',
};

export type Failure = Readonly<{
  /** True if the error shows that the step has nothing left to do. */
  isDone: boolean;
  /** True if the same request would fail again. */
  isPermanent: boolean;
  /** True if the driver certainly has not created the step's volume or snapshot. */
  createdNothing: boolean;
  problem: string;
}>;

/** Classifies a failed call. `status` is undefined if the driver did not answer. */
export function classify(step: Step, status: string | undefined, message: string): Failure {
  const isUndo = ['delete', 'unpublish', 'delete-snapshot'].includes(step.kind);
  const isRejected = REJECTED.includes(status ?? '');
  const isMissing = status === 'NOT_FOUND';
  const hint = (step.kind === 'publish' && PUBLISH_HINTS[status ?? '']) || '';
  return {
    isDone: isUndo && isMissing && (!('claim' in step) || acceptsMissing(step.claim)),
    // A step that undoes another is always retried, because giving up would leak the volume or its attachment.
    isPermanent: !isUndo && (isRejected || status === 'ALREADY_EXISTS'),
    createdNothing: isRejected || isMissing || status === 'RESOURCE_EXHAUSTED',
    problem: `${CALLS[step.kind]} failed: ${status ?? 'no answer'}: ${message}${hint}`,
  };
}

/**
 * For a detach, NOT_FOUND means that the driver cannot find out whether the volume is attached. After a restore, most
 * claims were never attached, so that is enough unless the detach is the fence.
 */
function acceptsMissing(claim: VolumeClaim): boolean {
  return claim.detachRequested || (isUnverified(claim) && claim.fencedBy !== 'detach');
}
