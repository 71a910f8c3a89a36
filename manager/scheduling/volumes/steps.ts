import { existingIdOf, isExisting } from '../../../shared/csi/existing-volume.ts';
import type { Volume, VolumeClaim } from '../../../shared/gen/shoal/v1/objects.ts';
import { ClaimState, type VolumeSnapshot } from '../../../shared/gen/shoal/v1/storage.ts';
import type { ReadView } from '../../store/types.ts';
import {
  controllersOf,
  fencesByDetach,
  type Instance,
  instancesOf,
  lacksController,
} from './drivers.ts';

/** One operation of a CSI controller that a volume needs. */
export type Step =
  | Readonly<{ kind: 'create' | 'delete' | 'expand' }>
  | Readonly<{ kind: 'publish' | 'unpublish'; claim: VolumeClaim }>
  | Readonly<{ kind: 'snapshot' | 'delete-snapshot'; snapshot: VolumeSnapshot }>;

export type Route =
  | Readonly<{ kind: 'call'; controllers: readonly Instance[] }>
  /** The step is complete without a call. */
  | Readonly<{ kind: 'skip' }>
  | Readonly<{ kind: 'blocked'; problem: string }>;

/** Returns the pending steps of a CSI volume, most urgent first. They can run in any order, but one at a time. */
export function stepsOf(volume: Volume, claims: readonly VolumeClaim[]): Step[] {
  const { info, spec, pendingDelete, snapshots } = volume;
  if (info === undefined) {
    // Only the result of CreateVolume has the id that DeleteVolume needs.
    if (pendingDelete && isExisting(spec)) return [{ kind: 'delete' }];
    return [{ kind: pendingDelete && !volume.createStarted ? 'delete' : 'create' }];
  }
  const inState = (wanted: ClaimState) => claims.filter(({ state }) => state === wanted);
  const steps: Step[] = [];
  for (const claim of inState(ClaimState.PENDING_CONTROLLER_UNPUBLISH)) {
    steps.push({ kind: 'unpublish', claim });
  }
  if (!pendingDelete && (spec?.requiredBytes ?? 0) > (info.requestedBytes ?? 0)) {
    steps.push({ kind: 'expand' });
  }
  for (const claim of inState(ClaimState.PENDING_PUBLISH)) steps.push({ kind: 'publish', claim });
  for (const snapshot of snapshots) {
    const isSettled = snapshot.driverSnapshotId !== '' || !snapshot.createStarted;
    if (snapshot.pendingDelete && isSettled) steps.push({ kind: 'delete-snapshot', snapshot });
    else if (!snapshot.ready) steps.push({ kind: 'snapshot', snapshot });
  }
  if (pendingDelete && claims.length + snapshots.length === 0) steps.push({ kind: 'delete' });
  return steps;
}

/** Identifies a step with its parameters, so that a changed request does not inherit the backoff of an earlier one. */
export function keyOfStep(volume: Volume, step: Step): string {
  const secrets = volume.spec?.secrets.map(({ key, secret }) => `${key}=${secret}`);
  return `${parametersOf(volume, step)} ${secrets}`;
}

function parametersOf(volume: Volume, step: Step): string {
  if ('claim' in step) {
    const { nodeId, generation, detachRequested } = step.claim;
    return `${step.kind} ${nodeId} ${generation} ${detachRequested}`;
  }
  if ('snapshot' in step) return `${step.kind} ${step.snapshot.id} ${step.snapshot.pendingDelete}`;
  return `${step.kind} ${volume.spec?.requiredBytes} ${volume.pendingDelete}`;
}

const SKIP: Route = { kind: 'skip' };

/** Decides whether a step needs a call, and which controllers can receive it. */
export function routeOf(view: ReadView, volume: Volume, step: Step): Route {
  if (isTrivial(volume, step)) return SKIP;
  const blocked = (why: string): Route => ({
    kind: 'blocked',
    problem: `CSI driver ${volume.spec?.driver} ${why}`,
  });
  const running = controllersOf(view, volume);
  if (running.length === 0) {
    if (needsNoController(view, volume, step)) return SKIP;
    return blocked('has no running controller for the volume: check its service or plugin');
  }
  const calling = (capability: string, otherwise: Route): Route => {
    const controllers = running.filter(({ driver }) => driver.capabilities.includes(capability));
    return controllers.length > 0 ? { kind: 'call', controllers } : otherwise;
  };
  switch (step.kind) {
    case 'create':
    case 'delete':
      return calling('CREATE_DELETE_VOLUME', blocked('cannot create or delete volumes'));
    case 'snapshot':
    case 'delete-snapshot':
      return calling('CREATE_DELETE_SNAPSHOT', blocked('does not support snapshots'));
    case 'publish':
    case 'unpublish': {
      if (!needsFence(step.claim)) return calling('PUBLISH_UNPUBLISH_VOLUME', SKIP);
      const controllers = running.filter(({ driver }) => fencesByDetach(driver));
      if (controllers.length > 0) return { kind: 'call', controllers };
      return blocked(
        'no longer fences by detach: power the node off and run "shoal volume detach"',
      );
    }
    case 'expand': {
      const isAttached = view
        .byKey('claim', 'volume', volume.id)
        .some(({ state }) => state !== ClaimState.PENDING_PUBLISH);
      if (isAttached && running.some(({ driver }) => driver.capabilities.includes('OFFLINE'))) {
        return blocked('expands only detached volumes: stop the tasks that use the volume');
      }
      const onNode = instancesOf(view, volume).some(({ driver }) => driver.node?.expands);
      return calling('EXPAND_VOLUME', onNode ? SKIP : blocked('does not support expansion'));
    }
  }
}

/** Reports whether only a successful ControllerUnpublishVolume stops the claim's node from writing. */
function needsFence({ fencedBy, detachRequested }: VolumeClaim): boolean {
  return fencedBy === 'detach' && !detachRequested;
}

/** A volume that is attached by its id can be used with only a node service, unless a controller has published it. */
function needsNoController(view: ReadView, volume: Volume, step: Step): boolean {
  if (!('claim' in step) || existingIdOf(volume.spec) === undefined) return false;
  const wasAttached = needsFence(step.claim) || Object.keys(step.claim.publishContext).length > 0;
  return !wasAttached && lacksController(view, volume);
}

function isTrivial({ info, spec }: Volume, step: Step): boolean {
  if (step.kind === 'delete') return info === undefined || isExisting(spec);
  if (step.kind === 'expand') return (spec?.requiredBytes ?? 0) <= (info?.capacityBytes ?? 0);
  return step.kind === 'delete-snapshot' && step.snapshot.driverSnapshotId === '';
}
