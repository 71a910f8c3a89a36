// Reads from their configuration which automounts lead to file servers. The kernel knows that only while they are mounted.
import { isRemoteFileSystem } from '../../../shared/model/volume/classify.ts';

/** Whether each mount point gets a file server. */
export type MountKinds = readonly (readonly [point: string, isRemote: boolean])[];

const rowsOf = (text: string): string[][] =>
  text
    .replaceAll('\\\n', ' ')
    .split('\n')
    .map((line) => line.trim().split(/\s+/))
    .filter(([first = '']) => first !== '' && !first.startsWith('#'));

const withoutSlash = (path: string) => path.replace(/(?<=.)\/+$/, '');

export function kindsOfFstab(text: string): MountKinds {
  return rowsOf(text).map(([, point = '', type = '']) => [
    withoutSlash(point.replaceAll('\\040', ' ')),
    isRemoteFileSystem(type),
  ]);
}

/** Reads a mount unit of systemd. */
export function kindsOfUnit(text: string): MountKinds {
  const value = (key: string) => new RegExp(`^${key}\\s*=(.*)$`, 'm').exec(text)?.[1]?.trim() ?? '';
  return [[withoutSlash(value('Where')), isRemoteFileSystem(value('Type'))]];
}

/** Reads a map of the automount daemon. The keys of an indirect map are names in `point`, and `*` stands for all others. */
export function kindsOfMap(text: string, point: string): MountKinds {
  return rowsOf(text).map(([key = '', ...rest]) => {
    const type = rest.map((word) => /^-.*\bfstype=([^,]+)/.exec(word)?.[1]).find(Boolean);
    // Without a type, a location with a host is an NFS export.
    const isRemote = type ? isRemoteFileSystem(type) : rest.some((word) => /^[^-:/].*:/.test(word));
    if (key.startsWith('/')) return [withoutSlash(key), isRemote];
    return [key === '*' ? point : `${point}/${key}`, isRemote];
  });
}
