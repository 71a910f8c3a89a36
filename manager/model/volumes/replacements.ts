// Reads and writes the replacements of volumes' content, which the cluster object lists.
import type {
  Cluster,
  ReplacedVolume,
  VolumeClaim,
  VolumeReplacement,
} from '../../../shared/gen/shoal/v1/objects.ts';
import type { StoreAction } from '../../../shared/gen/shoal/v1/store.ts';
import { isOpenPhase } from '../../../shared/model/volume/replacement.ts';
import { updateAction } from '../../store/tables.ts';
import type { ReadView } from '../../store/types.ts';

/** `shoal volume revert` needs the finished replacement of its volumes. */
const MAX_FINISHED = 20;

export function openReplacements(view: Pick<ReadView, 'cluster'>): VolumeReplacement[] {
  return (view.cluster()?.volumeReplacements ?? []).filter(({ phase }) => isOpenPhase(phase));
}

/** Returns the id of the replicated volume that the node of a replaced volume has to mount, if there is one. */
export function mountedFor(
  view: Pick<ReadView, 'byName'>,
  { volume, spec, stagedId, isConversion, isFilled }: ReplacedVolume,
): string | undefined {
  if (!isConversion) return isFilled ? undefined : stagedId || undefined;
  return spec === undefined ? view.byName('volume', volume)?.id : stagedId || undefined;
}

/** Reports whether an open replacement reads or writes the files of a claim's volume. */
export function isUsedByReplacement(view: ReadView, { volumeId, nodeId }: VolumeClaim): boolean {
  return openReplacements(view)
    .flatMap(({ volumes }) => volumes)
    .some((one) => one.nodeId === nodeId && mountedFor(view, one) === volumeId);
}

/** Reports whether the mounts of services can change between their local and their replicated form at any moment. */
export function isConverting(view: Pick<ReadView, 'cluster'>): boolean {
  return openReplacements(view).some(({ volumes }) => volumes.some((one) => one.isConversion));
}

/** Returns why none of these volumes can move or change its current copy now. */
export function replacementObstacle(
  view: Pick<ReadView, 'all'>,
  volumes: readonly Readonly<{ volume: string }>[],
): string | undefined {
  const [cluster] = view.all('cluster');
  const replaced = cluster?.volumeReplacements
    .flatMap((one) => (isOpenPhase(one.phase) ? one.volumes : []))
    .find(({ volume }) => volumes.some((one) => one.volume === volume));
  return replaced && `the content of volume ${replaced.volume} is being replaced`;
}

/** Returns the actions that add or change replacements. */
export function replacementActions(
  cluster: Cluster,
  changed: readonly VolumeReplacement[],
): StoreAction[] {
  const all = [
    ...new Map([...cluster.volumeReplacements, ...changed].map((one) => [one.id, one])).values(),
  ];
  const forgotten = all.filter(({ phase }) => !isOpenPhase(phase)).slice(0, -MAX_FINISHED);
  const volumeReplacements = all.filter((one) => !forgotten.includes(one));
  return [updateAction('cluster', { ...cluster, volumeReplacements })];
}

export function failedReplacement(one: VolumeReplacement, problem: string): VolumeReplacement {
  return { ...one, phase: 'failed', problem };
}
