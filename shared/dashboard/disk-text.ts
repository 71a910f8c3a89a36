// Formats the disk usage of a node for the dashboard and for `shoal node df`.

import type {
  DiskJson,
  HostDiskUsageJson,
  NodeDiskUsageJson,
  StoreName,
} from '../docker/api/disk-usage.ts';
import { formatBinarySize } from '../docker/size.ts';
import { printable } from '../text/text.ts';

export const USAGE_HEADINGS = ['DATA', 'USED', 'LIMIT', 'TO FREE IT'];
const STOPPED = 'docker container prune (only stopped containers)';
/** The title of each store, and the command that frees it. */
const STORES: Readonly<Record<StoreName, readonly [title: string, remedy: string]>> = {
  'container-images': ['images of containers', ''],
  'service-images': ['images of releases', 'shoal stack prune STACK'],
  'unused-images': ['unused images', 'docker image prune --all'],
  'build-cache': ['build cache', 'docker builder prune'],
  'build-contexts': ['build contexts', 'docker builder prune'],
  'build-history': ['build history', 'docker buildx history rm REF'],
  'shipped-files': ['shipped files', 'shoal stack prune STACK'],
  'container-files': ['files of containers', STOPPED],
  'container-logs': ['logs of containers', STOPPED],
  'task-logs': ['logs of ended tasks', ''],
  'access-log': ['access log', ''],
  volumes: ['volumes', 'shoal volume ls'],
  'cluster-state': ['cluster state', ''],
  'restic-cache': ['restic cache', ''],
  packages: ['upgrade packages', ''],
  plugins: ['plugins', 'docker plugin rm PLUGIN'],
};

const sizeText = (bytes: number | undefined) =>
  bytes === undefined ? 'unknown' : formatBinarySize(bytes);

/** Returns the rows below `USAGE_HEADINGS`. The commands use the node's ID if another node in `all` has its host name. */
export function usageRows(
  node: NodeDiskUsageJson,
  all: readonly Pick<NodeDiskUsageJson, 'ID' | 'Hostname'>[],
): string[][] {
  const { ID, Hostname, Usage } = node;
  if (Usage === undefined) return [];
  const isAmbiguous = all.some((other) => other.ID !== ID && other.Hostname === Hostname);
  const removal =
    ID === '' ? 'shoal volume rm' : `shoal volume rm --node ${isAmbiguous ? ID : Hostname}`;
  // A user who sees no stores gets all their volumes instead of the total.
  const volumes = Usage.Volumes.filter(({ Unused }) => Unused || Usage.Stores.length === 0).map(
    ({ Name, UsedBytes, Unused }) => [
      `${Unused ? 'unused volume' : 'volume'} ${Name}`,
      sizeText(UsedBytes),
      '-',
      Unused ? `${removal} ${Name}` : '-',
    ],
  );
  return [...storeRows(Usage), ...volumes];
}

export function diskText({ Path, SizeBytes, FreeBytes, KeptBytes }: DiskJson): string {
  return `${sizeText(FreeBytes)} of ${sizeText(SizeBytes)} free on the disk of ${printable(Path)} (Shoal keeps ${sizeText(KeptBytes)} free)`;
}

/** Returns the stores that are not empty, largest first, and then the rest of the used space. */
function storeRows({ Disks, Stores, Volumes }: HostDiskUsageJson): string[][] {
  if (Stores.length === 0) return [];
  const sum = (sizes: readonly (number | undefined)[]) =>
    sizes.reduce<number>((total, bytes = 0) => total + bytes, 0);
  const unusedBytes = sum(Volumes.map(({ Unused, UsedBytes }) => (Unused ? UsedBytes : 0)));
  const rows = Stores.map((store) =>
    // Unused volumes have rows of their own.
    store.Name === 'volumes' && store.UsedBytes
      ? { ...store, UsedBytes: store.UsedBytes - unusedBytes }
      : store,
  )
    .filter(({ UsedBytes }) => UsedBytes !== 0)
    .sort((a, b) => (b.UsedBytes ?? 0) - (a.UsedBytes ?? 0))
    .map(({ Name, UsedBytes, LimitBytes }) => {
      const [title, remedy] = Object.hasOwn(STORES, Name) ? STORES[Name as StoreName] : [Name, ''];
      return [title, sizeText(UsedBytes), LimitBytes ? sizeText(LimitBytes) : '-', remedy || '-'];
    });
  const sizes = Stores.map(({ UsedBytes }) => UsedBytes);
  const usedBytes = sum(Disks.map(({ SizeBytes, FreeBytes }) => SizeBytes - FreeBytes));
  const otherBytes = sizes.includes(undefined) ? undefined : Math.max(0, usedBytes - sum(sizes));
  return [...rows, ['other files and reserved space', sizeText(otherBytes), '-', '-']];
}
