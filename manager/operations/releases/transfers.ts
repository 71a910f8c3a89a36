// The steps of a release that transfer data. The release requests each transfer in the store, and waits for its result.
import type { Caller } from '../../../shared/access/caller.ts';
import { isShoalError } from '../../../shared/errors.ts';
import { VolumeContent } from '../../../shared/gen/shoal/v1/locations.ts';
import {
  CarryPhase,
  type Release,
  type VolumeConversion,
  type VolumeReplacement,
} from '../../../shared/gen/shoal/v1/objects.ts';
import type { StoreAction } from '../../../shared/gen/shoal/v1/store.ts';
import { newId } from '../../../shared/ids.ts';
import { isOpenPhase } from '../../../shared/model/volume/replacement.ts';
import { ReasonError } from '../../../shared/reasons/error.ts';
import type { ControlDeps } from '../../api/control/deps.ts';
import { authorizeTransfer } from '../../api/control/permissions/transfers.ts';
import { newReplacement } from '../../api/control/volumes/replace-volumes.ts';
import { invalid } from '../../model/errors.ts';
import { replacementActions, replacementObstacle } from '../../model/volumes/replacements.ts';
import { updateAction } from '../../store/tables.ts';
import type { ReadView } from '../../store/types.ts';
import { activeCarries, carryActions, carryText } from './carries.ts';
import type { Failure } from './step.ts';

/** The step that a release must take before it can continue. An empty `request` only waits. */
export type TransferStep = Readonly<{ kind: 'wait'; request: readonly StoreAction[] }> | Failure;

type Deps = Pick<ControlDeps, 'store' | 'clock' | 'random'>;

const WAIT: TransferStep = { kind: 'wait', request: [] };

/** Returns undefined if no carry delays the release, or its change of the service `next`. */
export function carryStep(
  view: ReadView,
  release: Release,
  next?: string,
): TransferStep | undefined {
  const failed = release.carries.find(({ failure }) => failure !== undefined);
  if (failed !== undefined) {
    const service = failed.to?.service ?? '';
    const message = `${service}: cannot copy ${carryText(view, failed)}: ${failed.failure}. The data is unchanged, and ${failed.from?.service} keeps using it`;
    return { kind: 'fail', message, service, taskId: '', undoes: release.atomic };
  }
  if (activeCarries(release).length > 0) return WAIT;
  const due = release.carries.filter(
    ({ phase, writers, takers }) =>
      phase === CarryPhase.STAGED && [...writers, ...takers].includes(next ?? ''),
  );
  return due.length > 0
    ? { kind: 'wait', request: carryActions(release, due, { isDue: true }) }
    : undefined;
}

/** Returns the conversions that a deployment still needs. Throws if one of them is refused. */
export function plannedConversions(
  deps: Deps,
  caller: Caller,
  requested: readonly VolumeConversion[],
): VolumeConversion[] {
  if (requested.length === 0) return [];
  const { store } = deps;
  authorizeTransfer(store, caller, requested);
  if (requested.some(({ convertTo }) => convertTo !== 'replicated' && convertTo !== 'local'))
    throw invalid('a volume is converted to replicated or to local');
  const pending = requested.filter((one) => !isConverted(store, one));
  // The replacement of a superseded release is cancelled, or ends first.
  const free = pending.filter((one) => replacementObstacle(store, [one]) === undefined);
  if (free.length > 0) for (const batch of batchesOf(deps, free)) replacementFor(deps, batch);
  return pending.map((one) => {
    // An undo needs the settings of a volume that becomes local.
    const {
      labels,
      requiredBytes: sizeBytes,
      limitBytes,
    } = store.byName('volume', one.volume)?.spec ?? {
      ...one,
      requiredBytes: one.sizeBytes,
    };
    return { ...one, labels, sizeBytes, limitBytes, replacementId: '' };
  });
}

/** Returns the conversions that undo those of a failed release. */
export function reversedConversions(view: ReadView, { conversions }: Release): VolumeConversion[] {
  return conversions
    .filter((one) => one.replacementId !== '' && isConverted(view, one))
    .map((one) => ({
      ...one,
      convertTo: one.convertTo === 'local' ? 'replicated' : 'local',
      replacementId: '',
    }));
}

/** Returns undefined once all volumes of a release have their new kind. */
export function conversionStep(deps: Deps, release: Release): TransferStep | undefined {
  const { store } = deps;
  const pending = release.conversions.filter((one) => !isConverted(store, one));
  const cluster = store.cluster();
  if (pending.length === 0 || cluster === undefined) return undefined;
  if (replacementObstacle(store, pending) !== undefined) return WAIT;
  const failure = (failed: readonly VolumeConversion[], why: string): Failure => {
    const message = `cannot convert volume ${failed.map(({ volume }) => volume).join(', ')}: ${why}`;
    return { kind: 'fail', message, service: '', taskId: '', undoes: release.atomic };
  };
  const tried = pending.filter(({ replacementId }) => replacementId !== '');
  if (tried[0] !== undefined)
    return failure(
      tried,
      replacementOf(store, tried[0])?.problem || 'its result is no longer stored',
    );
  try {
    const [batch = []] = batchesOf(deps, pending);
    const replacement = { ...replacementFor(deps, batch), releaseId: release.id };
    const conversions = release.conversions.map((one) =>
      batch.includes(one) ? { ...one, replacementId: replacement.id } : one,
    );
    const progress = updateAction('release', { ...release, conversions });
    return {
      kind: 'wait',
      request: [...replacementActions(cluster, [replacement]), progress],
    };
  } catch (error) {
    if (!isShoalError(error)) throw error;
    return failure(pending, error.message);
  }
}

export function replacementOf(
  view: ReadView,
  { replacementId }: VolumeConversion,
): VolumeReplacement | undefined {
  return view.cluster()?.volumeReplacements.find(({ id }) => id === replacementId);
}

/** Reports whether a volume has the wanted kind, and keeps it. */
export function isConverted(view: ReadView, conversion: VolumeConversion): boolean {
  const isReplicated = view.byName('volume', conversion.volume)?.replication !== undefined;
  const isChanging = view
    .cluster()
    ?.volumeReplacements.some(
      ({ phase, volumes }) =>
        isOpenPhase(phase) &&
        volumes.some((one) => one.isConversion && one.volume === conversion.volume),
    );
  return isReplicated === (conversion.convertTo === 'replicated') && !isChanging;
}

/** Volumes are converted together, unless that would stop several members of an availability group. */
function batchesOf(
  deps: Deps,
  conversions: readonly VolumeConversion[],
): (readonly VolumeConversion[])[] {
  try {
    replacementFor(deps, conversions);
    return [conversions];
  } catch (error) {
    if (!(error instanceof ReasonError) || error.reason.code !== 'members-together') throw error;
    return conversions.map((one) => [one]);
  }
}

function replacementFor(deps: Deps, conversions: readonly VolumeConversion[]): VolumeReplacement {
  const volumes = conversions.map((one) => VolumeContent.fromPartial(one));
  return newReplacement(deps, { id: newId(deps.random), volumes, cancel: false });
}
