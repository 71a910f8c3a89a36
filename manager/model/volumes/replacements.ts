// Reads and writes the replacements of volumes' content, which the cluster object lists.
import type { Cluster, VolumeReplacement } from '../../../shared/gen/shoal/v1/objects.ts';
import type { StoreAction } from '../../../shared/gen/shoal/v1/store.ts';
import { isOpenPhase } from '../../../shared/model/volume/replacement.ts';
import { requireAction, updateAction } from '../../store/tables.ts';
import type { ReadView } from '../../store/types.ts';

/** `shoal volume revert` needs the finished replacement of its volumes. */
const MAX_FINISHED = 20;

export function openReplacements(view: Pick<ReadView, 'cluster'>): VolumeReplacement[] {
  return (view.cluster()?.volumeReplacements ?? []).filter(({ phase }) => isOpenPhase(phase));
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
  return [
    requireAction('volume-replacement'),
    updateAction('cluster', { ...cluster, volumeReplacements }),
  ];
}

export function failedReplacement(one: VolumeReplacement, problem: string): VolumeReplacement {
  return { ...one, phase: 'failed', problem };
}
