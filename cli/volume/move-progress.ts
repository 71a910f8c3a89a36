import type { NodeSourcesJson } from '../../shared/docker/api/bind-sources.ts';
import type { VolumeLocationJson } from '../../shared/docker/api/volume-location.ts';
import { formatBinarySize } from '../../shared/docker/size.ts';
import { isAnonymousVolumeName } from '../../shared/model/volume/derived-volumes.ts';

/** Describes the state of a volume's move in one line. The line changes only with the phase, not with the progress. */
export function moveLine({ Volume, Move }: VolumeLocationJson): string | undefined {
  if (Move === undefined) return undefined;
  if (Move.Problem !== '') return `volume ${Volume} cannot move yet: ${Move.Problem}`;
  if (Move.Phase === 'waiting') return undefined;
  return Move.Phase === 'copying'
    ? `copying volume ${Volume} (${formatBinarySize(Move.SizeBytes, ' ')}) to ${Move.NodeName}`
    : `stopping the tasks of volume ${Volume}, and copying its changes to ${Move.NodeName}`;
}

/** Returns the warning for choosing the source of an earlier move as the current copy. */
export function outdatedWarning(volume: string, node: string, movedTo: string): string {
  return `volume ${volume} on ${node} is outdated: it lacks the changes since its data moved to ${movedTo}`;
}

/** Throws if the node that `shoal volume use` chooses lacks the host path. Returns a warning if the directory is empty. */
export function checkChosenPath(
  path: string,
  node: NodeSourcesJson | undefined,
): string | undefined {
  if (node?.Sources[path] === 'missing') {
    throw new Error(
      `host path ${path} not found on node ${node.Hostname}: copy the files there first, or create the directory to start without them`,
    );
  }
  return node?.EmptyPaths?.includes(path)
    ? `host path ${path} is empty on ${node.Hostname}, so the tasks start without files`
    : undefined;
}

/** Reports whether two volumes are the anonymous volumes of different replicas, which no task mounts together. */
function areOfDifferentSlots(a: string, b: string): boolean {
  return [a, b].every(isAnonymousVolumeName) && a.split('-').at(-1) !== b.split('-').at(-1);
}

/** Returns a warning for each volume that a service now combines with the copies that `shoal volume use` has chosen on a node. */
export function unchosenWarnings(
  before: readonly VolumeLocationJson[],
  chosen: readonly VolumeLocationJson[],
): string[] {
  const switched = chosen.filter(
    ({ ID, NodeID, PerNode }) =>
      !PerNode && before.some((one) => one.ID === ID && one.NodeID !== NodeID),
  );
  return before.flatMap(({ ID, Volume, NodeID, NodeName, Services, PerNode }) => {
    if (PerNode || NodeID === '' || chosen.some((one) => one.ID === ID)) return [];
    const partner = switched.find(
      (one) =>
        one.NodeID !== NodeID &&
        !areOfDifferentSlots(one.Volume, Volume) &&
        before.some((old) => old.ID === one.ID && old.NodeID === NodeID) &&
        one.Services.some((name) => Services.includes(name)),
    );
    return partner
      ? `volume ${Volume} keeps its data from ${NodeName}, which can be older or newer than that of ${partner.Volume}`
      : [];
  });
}
