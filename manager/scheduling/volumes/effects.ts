import type { Volume, VolumeClaim } from '../../../shared/gen/shoal/v1/objects.ts';
import {
  ClaimState,
  type Topology,
  type VolumeSnapshot,
} from '../../../shared/gen/shoal/v1/storage.ts';
import type { StoreAction } from '../../../shared/gen/shoal/v1/store.ts';
import { sameValue } from '../../../shared/model/equal.ts';
import { storageConflict } from '../../model/volumes/same-storage.ts';
import { removeAction, updateAction } from '../../store/tables.ts';
import type { ReadView } from '../../store/types.ts';
import type { ControllerCall, CsiController } from './controller.ts';
import type { Step } from './steps.ts';
import { advanced } from './transitions.ts';

/** Returns the writes that record an outcome. It is evaluated again after a conflict, and never repeats the call. */
export type Effect = (view: ReadView) => StoreAction[];

/** Makes the call of a step. Returns the effect of its result. */
export async function perform(
  controller: CsiController,
  call: ControllerCall,
  step: Step,
): Promise<Effect> {
  const { volume } = call;
  switch (step.kind) {
    case 'create': {
      const created = await controller.createVolume(call);
      const info = { ...created, requestedBytes: volume.spec?.requiredBytes };
      return (view) => {
        const problem = storageConflict(view, { ...volume, info });
        const change = problem ? { problem } : { info, problem: '', createTopology: undefined };
        return onVolume(volume, (now) => ({ ...now, ...change }))(view);
      };
    }
    case 'expand': {
      const { capacityBytes, nodeExpansionRequired } = await controller.expand(call);
      return expanded(volume, capacityBytes, nodeExpansionRequired);
    }
    case 'publish':
      return published(step.claim, await controller.publish(call, step.claim));
    case 'snapshot': {
      const result = await controller.createSnapshot(call, step.snapshot);
      return onSnapshot(volume, step.snapshot, { ...result, problem: '' });
    }
    case 'delete':
      await controller.deleteVolume(call);
      break;
    case 'unpublish':
      await controller.unpublish(call, step.claim);
      break;
    case 'delete-snapshot':
      await controller.deleteSnapshot(call, step.snapshot);
  }
  return completed(volume, step);
}

/** Returns the effect of a step that has no result, or needs no call. */
export function completed(volume: Volume, step: Step): Effect {
  if (step.kind === 'publish') return published(step.claim, {});
  if (step.kind === 'expand') {
    const capacityBytes = volume.info?.capacityBytes ?? 0;
    return expanded(volume, capacityBytes, capacityBytes < (volume.spec?.requiredBytes ?? 0));
  }
  if ('snapshot' in step) {
    const isOther = ({ id }: VolumeSnapshot) => id !== step.snapshot.id;
    return onVolume(volume, (now) => ({ ...now, snapshots: now.snapshots.filter(isOther) }));
  }
  return (view) => {
    if (!('claim' in step)) {
      return view.get('volume', volume.id) ? [removeAction('volume', volume.id)] : [];
    }
    const claim = current(view, step.claim);
    return claim ? [removeAction('claim', claim.id, claim.meta?.version)] : [];
  };
}

/** Records whether the driver might have created the step's volume or snapshot. `topology` is the controller's. */
export function started(
  volume: Volume,
  step: Step,
  createStarted: boolean,
  topology?: Topology,
): Effect {
  if (step.kind === 'snapshot') return onSnapshot(volume, step.snapshot, { createStarted });
  const createTopology = Object.keys(topology?.segments ?? {}).length > 0 ? topology : undefined;
  return onVolume(volume, (now) =>
    step.kind === 'create' ? { ...now, createStarted, createTopology } : now,
  );
}

/** Shows a problem on the object that the step belongs to. */
export function failed(volume: Volume, step: Step, problem: string): Effect {
  if ('claim' in step) return onClaim(step.claim, (claim) => ({ ...claim, problem }));
  if ('snapshot' in step) return onSnapshot(volume, step.snapshot, { problem });
  return onVolume(volume, (now) => ({ ...now, problem }));
}

/** Finishes an expansion once every node that has the volume has reported its part. */
export function afterNodeExpansion(volume: Volume, claims: readonly VolumeClaim[]): Volume {
  const sizeBytes = volume.info?.nodeExpansionBytes;
  const mounted = claims.filter(({ state }) => state === ClaimState.PUBLISHED);
  if (volume.info === undefined || sizeBytes === undefined || mounted.length === 0) return volume;
  if (mounted.some(({ expandedBytes }) => expandedBytes < sizeBytes)) return volume;
  const capacityBytes = Math.max(volume.info.capacityBytes, sizeBytes);
  return { ...volume, info: { ...volume.info, capacityBytes, nodeExpansionBytes: undefined } };
}

function expanded(volume: Volume, capacityBytes: number, needsNode: boolean): Effect {
  const requestedBytes = volume.spec?.requiredBytes ?? 0;
  const onNode = needsNode && { nodeExpansionBytes: Math.max(requestedBytes, capacityBytes) };
  return onVolume(volume, (now) => ({
    ...now,
    info: now.info && { ...now.info, capacityBytes, requestedBytes, ...onNode },
    problem: '',
  }));
}

function published(claim: VolumeClaim, publishContext: Record<string, string>): Effect {
  return onClaim(claim, (now) => ({ ...advanced(now, ClaimState.PUBLISHED), publishContext }));
}

/** Returns the stored version of a claim, unless the claim has advanced or was replaced. */
function current(view: ReadView, { id, generation, state }: VolumeClaim): VolumeClaim | undefined {
  const stored = view.get('claim', id);
  return stored?.generation === generation && stored.state === state ? stored : undefined;
}

function onClaim(claim: VolumeClaim, change: (now: VolumeClaim) => VolumeClaim): Effect {
  return (view) => {
    const now = current(view, claim);
    return now && !sameValue(now, change(now)) ? [updateAction('claim', change(now))] : [];
  };
}

function onVolume({ id }: Volume, change: (now: Volume) => Volume): Effect {
  return (view) => {
    const now = view.get('volume', id);
    return now && !sameValue(now, change(now)) ? [updateAction('volume', change(now))] : [];
  };
}

function onSnapshot(
  volume: Volume,
  { id }: VolumeSnapshot,
  change: Partial<VolumeSnapshot>,
): Effect {
  return onVolume(volume, (now) => ({
    ...now,
    snapshots: now.snapshots.map((one) => (one.id === id ? { ...one, ...change } : one)),
  }));
}
