// Describes a finished replacement of volumes' content, and derives the one that undoes it.
import type {
  VolumeContentJson,
  VolumeReplacementJson,
} from '../../shared/docker/api/volume-replacement.ts';

type Replaced = VolumeReplacementJson['Volumes'][number];

export function replacementLines(
  { Volumes }: VolumeReplacementJson,
  describe: (volume: Replaced) => string,
): string[] {
  const lines = Volumes.map((one) => {
    const previous = one.PreviousNodeName
      ? ` The copy on ${one.PreviousNodeName} is no longer used.`
      : one.SetAside && ` The replaced content is kept as volume ${one.SetAside}.`;
    return `Volume ${one.Volume} on ${one.NodeName} ${describe(one)}.${previous}`;
  });
  const revertible = new Set(Volumes.flatMap((one) => (one.PreviousNodeName ? [] : one.Volume)));
  const undo = `To undo this, run "shoal volume revert ${[...revertible].join(' ')}".`;
  return revertible.size > 0 ? [...lines, undo] : lines;
}

/** Returns the contents that the volumes had before their last replacement. `all` has the oldest replacement first. */
export function revertedContents(
  all: readonly VolumeReplacementJson[],
  volumes: readonly string[],
): VolumeContentJson[] {
  return [...new Set(volumes)].flatMap((name) => {
    const isOwn = ({ Volume }: Replaced) => Volume === name;
    const last = all.findLast(({ Phase, Volumes }) => Phase !== 'failed' && Volumes.some(isOwn));
    if (last === undefined)
      throw new Error(
        `volume ${name} was not replaced recently: "shoal volume ls" lists the copies that were set aside`,
      );
    return last.Volumes.filter(isOwn).map(({ NodeID, NodeName, PreviousNodeName, SetAside }) => {
      if (PreviousNodeName !== '')
        throw new Error(
          `volume ${name} was restored on ${NodeName}, and its previous content is on ${PreviousNodeName}: if that node is up, run "shoal volume use ${name} ${PreviousNodeName}"`,
        );
      return { Volume: name, Node: NodeID, FromVolume: SetAside };
    });
  });
}
