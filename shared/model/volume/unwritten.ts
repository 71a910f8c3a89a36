// A volume that a deployment has derived from a bind, an anonymous volume or an image's `VOLUME` is data only once a task has written to it.
import type { Node, TaskSpec, UnwrittenVolume } from '../../gen/shoal/v1/objects.ts';
import { volumeKindOf } from './service-volumes.ts';
import { isUnmergedName } from './volume-name.ts';

/**
 * Returns the entry of a volume in a node's last report, if that report lists it as unwritten. With `copyId`, a report about
 * another copy does not count.
 */
export function unwrittenOn(
  node: Node | undefined,
  volume: string,
  copyId?: string,
): UnwrittenVolume | undefined {
  return node?.description?.unwritten?.volumes.find(
    (one) => one.name === volume && (copyId === undefined || one.copyId === copyId),
  );
}

/**
 * Reports whether a node's last report lists a volume as written. This is not the opposite of `unwrittenOn`, because a volume
 * is in neither list until its node has checked it. With `copyId`, a report about another copy does not count.
 */
export function isWrittenOn(node: Node | undefined, volume: string, copyId?: string): boolean {
  return (node?.description?.written?.volumes ?? []).some(
    (one) => one.name === volume && (copyId === undefined || one.copyId === copyId),
  );
}

/** Returns the names of a node's unmerged volumes. With `serviceId`, only the volumes of that service count. */
export function unmergedOn(node: Node | undefined, serviceId?: string): string[] {
  return (node?.description?.written?.volumes ?? [])
    .map(({ name }) => name)
    .filter((name) => isUnmergedName(name, serviceId));
}

/** Reports whether a task mounts a volume that can be unwritten. */
export function mountsDerivedVolume(spec: TaskSpec | undefined): boolean {
  return (spec?.container?.mounts ?? []).some(
    (mount) => mount.type === 'volume' && volumeKindOf(mount) !== 'named',
  );
}
