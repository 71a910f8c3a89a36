// Describes what the drain of a node stops and leaves behind, for the CLI and the dashboard.

import type { InventoryJson, NodePreviewJson } from '../docker/api/maintenance.ts';
import type { VolumeLocationJson } from '../docker/api/volume-location.ts';
import { printable } from '../text/text.ts';
import { itemOfJson, itemText } from '../volumes/inventory.ts';

/** Returns the effects of a drain that has not begun. `all` has the records of all nodes. */
export function drainForecast(
  preview: NodePreviewJson,
  all: readonly VolumeLocationJson[],
): string[] {
  const { ID, Hostname: hostname, Stops = [], Warning, Loss } = preview;
  const locations = all.filter(({ NodeID }) => NodeID === ID);
  const stays = (one: VolumeLocationJson) =>
    one.Services.length === 0 ||
    one.Policy === 'require' ||
    (one.PerNode
      ? all.some((other) => other !== one && other.PerNode && other.Volume === one.Volume)
      : Stops.some(({ Service }) => one.Services.includes(Service)));
  return [
    ...stopLines(preview),
    ...withoutRenamed(locations).map((one) => {
      if (stays(one)) return stayingLine(one, false);
      return one.LacksDestination
        ? noDestinationLine(one)
        : `volume ${one.Volume} moves to another node: keep ${hostname} running until the drain has finished`;
    }),
    ...drainLines(Loss?.Inventory ?? { Items: [] }, { hostname, locations }),
    ...(Warning ? [Warning] : []),
  ];
}

/** Returns a line for each service whose tasks on the node get no replacement. */
export function stopLines({ Hostname, Stops = [] }: NodePreviewJson): string[] {
  return Stops.map(({ Service, Cause }) =>
    printable(`service ${Service} stops on ${Hostname}, and no other node replaces it: ${Cause}`),
  );
}

/** Omits the originals of `--keep-data`, whose data is now in another volume of the list. */
export function withoutRenamed(locations: readonly VolumeLocationJson[]): VolumeLocationJson[] {
  const former = new Set(locations.flatMap(({ FormerVolumes = [] }) => FormerVolumes));
  return locations.filter(({ Volume, Services }) => Services.length > 0 || !former.has(Volume));
}

/** Describes a separate copy that no other node can take. */
export function noDestinationLine({ Volume, NodeName, Services }: VolumeLocationJson): string {
  return `volume ${Volume} cannot move, because every other node has its own copy, so ${Services.join(', ')} keeps running on ${NodeName}: ${noDestinationRemedy(Volume, NodeName)}`;
}

/** The command applies once the node is drained. */
export function noDestinationRemedy(volume: string, node: string): string {
  return `add a node for the copy, or run "shoal volume use ${volume} --empty --from ${node}" to continue without its files`;
}

/** Returns why a drain leaves a volume on its node. */
export function stayingLine(location: VolumeLocationJson, keepsVolumes: boolean): string {
  const { Volume, NodeName, Services, Policy } = location;
  const start = `volume ${Volume} stays on ${NodeName}`;
  if (Services.length === 0) return `${start}, because no service uses it`;
  if (location.PerNode && Policy !== 'require')
    return `${start}, and the tasks of ${Services.join(', ')} continue on other nodes without its data`;
  const cause = !keepsVolumes && Policy === 'require' ? ' (shoal.place-volume: require)' : '';
  return `${start}${cause}, and these services wait until the node is active: ${Services.join(', ')}`;
}

/** Returns a line for each item that a drain neither moves nor reports through one of the node's `locations`. */
export function drainLines(
  { Items, Unknown }: InventoryJson,
  { hostname, locations }: Readonly<{ hostname: string; locations: readonly VolumeLocationJson[] }>,
): string[] {
  const lines = Items.map(itemOfJson).flatMap((item) => {
    const { kind, name, role, container, nodeId } = item;
    const isRecorded = locations.some(({ Volume, NodeID }) => Volume === name && NodeID === nodeId);
    if (kind === 'replicated' || role === 'set-aside' || isRecorded) return [];
    // A drain does not stop standalone containers.
    if (kind === 'files') return container ? [] : `the ${itemText(item)} are deleted with its task`;
    if (role === 'left')
      return `an unused copy of ${itemText({ ...item, services: [] })} stays on ${hostname}`;
    const isDeleted = kind === 'anonymous' && container === '' && role !== 'unused';
    return `${itemText(item)} ${isDeleted ? 'is deleted with its task' : `stays on ${hostname}`}`;
  });
  return [...lines, ...(Unknown ? [`further data can stay on ${hostname}: ${Unknown}`] : [])].map(
    printable,
  );
}
