// The names of the volumes that a deployment creates for binds, anonymous volumes and the volumes of images. These names
// must never change, because a redeployed stack finds its data by them.
import { ANONYMOUS_VOLUME_LABEL } from '../../labels/names.ts';
import { shortHash } from '../../text/short-hash.ts';

/** Returns the name of the volume that replaces a bind, such as `blog_bind-data-0a1b2c3d` for `./data`. */
export function bindVolumeName(stack: string, source: string): string {
  return `${stack}_${derivedVolumeKey('bind', source)}`;
}

/**
 * Returns the template for the name of an anonymous volume or an image's volume. `service` is the key in the file, and
 * `target` is a normalized path. Both kinds share the name, so the data stays if a file starts or stops listing the path.
 */
export function anonymousVolumeSource(stack: string, service: string, target: string): string {
  return `${stack}_${derivedVolumeKey('anon', `${service}${target}`)}-{{.Task.Slot}}`;
}

/** Reports whether a name has the form that `bindVolumeName` returns. */
export function isBindVolumeName(name: string): boolean {
  return /_bind-(.*-)?[0-9a-f]{8}$/.test(name);
}

/** Reports whether a name has the form that `anonymousVolumeSource` returns, with or without its slot filled in. */
export function isAnonymousVolumeName(name: string): boolean {
  return /_anon-.*-[0-9a-f]{8}-(\d+|\{\{\.Task\.Slot\}\})$/.test(name);
}

/** Returns the name of one slot's volume for a result of `anonymousVolumeSource`. */
export function nameInSlot(source: string, slot: number): string {
  return source.replace('{{.Task.Slot}}', String(slot));
}

/** Reports whether a name is the random one of an anonymous volume. */
export function isGeneratedName(name: string): boolean {
  return /^[0-9a-f]{64}$/.test(name);
}

/** Reports whether a volume or the source of a mount is an anonymous volume that stays with its slot. See `kept-mounts.ts`. */
export function isKeptVolume(name: string, labels: Readonly<Record<string, string>> = {}): boolean {
  return ANONYMOUS_VOLUME_LABEL in labels && isAnonymousVolumeName(name);
}

export function derivedVolumeKey(prefix: string, path: string): string {
  const words = path.slice(-60).match(/[a-zA-Z0-9]+/g) ?? [];
  // The hash distinguishes paths that differ only in characters that a volume name cannot have.
  return [prefix, ...words, shortHash(path)].join('-');
}

/** How the files of a backup move during a restore. The volume of a bind has them in a directory, and other volumes at the top. */
export type LayoutChange = 'from-bind' | 'to-bind';

/** Returns the change that a backup of the volume `from` needs to become the content of the volume `to`. */
export function layoutChange(from: string, to: string): LayoutChange | undefined {
  if (isBindVolumeName(from) === isBindVolumeName(to)) return undefined;
  return isBindVolumeName(from) ? 'from-bind' : 'to-bind';
}
