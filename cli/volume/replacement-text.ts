// Describes a finished replacement of volumes' content, and derives the one that undoes it.

import type { ReleaseTransferJson } from '../../shared/docker/api/release.ts';
import type {
  VolumeContentJson,
  VolumeReplacementJson,
} from '../../shared/docker/api/volume-replacement.ts';
import { nameBeforeSetAside } from '../../shared/model/volume/volume-name.ts';

type Replaced = VolumeReplacementJson['Volumes'][number];

export function replacementLines(
  { Volumes }: VolumeReplacementJson,
  requested: readonly VolumeContentJson[],
  describe: (index: number) => string,
): string[] {
  const lines = Volumes.map((one, index) => {
    const previous = one.PreviousNodeName
      ? ` The copy on ${one.PreviousNodeName} is no longer used.`
      : one.SetAside && ` The replaced content is kept as volume ${one.SetAside}.`;
    return `Volume ${one.Volume} on ${one.NodeName} ${describe(index)}.${previous}`;
  });
  const nameOf = (node?: string) => Volumes.find(({ NodeID }) => NodeID === node)?.NodeName ?? node;
  const revertible = requested
    .filter(({ Volume }) =>
      Volumes.some((one) => one.Volume === Volume && one.PreviousNodeName === ''),
    )
    .map(({ Volume, Node }) => ({ Volume, Node: nameOf(Node) }));
  const undo = `To undo this, run "${revertCommand(revertible)}".`;
  return revertible.length > 0 ? [...lines, undo] : lines;
}

export function conversionLine({
  From,
  To,
  NodeName,
  SetAside,
}: Omit<ReleaseTransferJson, 'Kind'>): string {
  const isLocal = To === 'local';
  const state = isLocal ? `is local, on ${NodeName}` : 'is replicated';
  const place = isLocal ? '' : ` --node ${NodeName}`;
  const old = SetAside && ` To delete the old copy, run "shoal volume rm ${SetAside}${place}".`;
  return `Volume ${From} ${state}.${old}`;
}

/** The command names a node if the replacement has, because a volume can have a copy on each node. */
export function revertCommand(requested: readonly VolumeContentJson[]): string {
  const [node, ...others] = new Set(requested.map(({ Node }) => Node));
  const names = new Set(requested.map(({ Volume }) => Volume));
  return `shoal volume revert ${[...names].join(' ')}${node && others.length === 0 ? ` --node ${node}` : ''}`;
}

/** Reports whether a replaced volume has one of the names, and is on the node if one is given. */
export function isSelected(
  { Volume, NodeID, NodeName }: Replaced,
  names: readonly string[],
  node: string | undefined,
): boolean {
  return names.includes(Volume) && (node === undefined || [NodeID, NodeName].includes(node));
}

/** Returns the contents that the volumes had before their last replacement. `all` has the oldest replacement first. */
export function revertedContents(
  all: readonly VolumeReplacementJson[],
  volumes: readonly string[],
  node: string | undefined,
): VolumeContentJson[] {
  return [...new Set(volumes)].flatMap((name) => {
    const isOwn = (one: Replaced) => isSelected(one, [name], node);
    const last = all.findLast(({ Phase, Volumes }) => Phase !== 'failed' && Volumes.some(isOwn));
    const original = nameBeforeSetAside(name);
    if (last === undefined && original !== undefined)
      return { Volume: original, Node: node, FromVolume: name };
    if (last === undefined)
      throw new Error(
        `volume ${name} was not replaced recently: give the name of a set-aside copy from "shoal volume ls --all" instead`,
      );
    return last.Volumes.filter(isOwn).map(({ NodeID, NodeName, PreviousNodeName, SetAside }) => {
      if (PreviousNodeName !== '')
        throw new Error(
          `volume ${name} was restored on ${NodeName}, and its previous content is on ${PreviousNodeName}: if that node is up, run "shoal volume use ${name} ${PreviousNodeName}". If the volume has moved there since, revert its set-aside copy from "shoal volume ls --all" instead`,
        );
      return { Volume: name, Node: NodeID, FromVolume: SetAside };
    });
  });
}
