import { lstatSync, readdirSync, readFileSync, realpathSync, type Stats } from 'node:fs';
import { join } from 'node:path';
import { messageOf } from '../../../../shared/errors.ts';
import type { Log } from '../../../../shared/log.ts';
import { parseYamlDocument } from '../../../host/yaml/io/yaml-document.ts';
import { CDI_DIRS, type CdiSpec } from '../cdi.ts';
import type { HostDevices } from '../devices.ts';
import type { OciDevice } from '../oci.ts';

/** Entries of /dev to skip. They are terminals, per-process files, or files of other container managers. */
const SKIPPED_ENTRIES = new Set([
  'pts',
  'shm',
  'fd',
  'mqueue',
  'console',
  '.lxc',
  '.lxd-mounts',
  '.udev',
]);

export const hostDevices: HostDevices = {
  at: (path) => {
    try {
      return devicesIn(realpathSync(path), '', new Set());
    } catch {
      return undefined; // The path does not exist.
    }
  },
  all: () => devicesIn('/dev', '/dev', SKIPPED_ENTRIES),
};

/** Reads the host's CDI specification files. Unreadable files are logged and skipped. */
export function readCdiSpecs(log: Log, directories: readonly string[] = CDI_DIRS): CdiSpec[] {
  return directories.flatMap((directory) =>
    namesIn(directory)
      .filter((name) => /\.(json|ya?ml)$/.test(name))
      .sort()
      .flatMap((name) => {
        const path = join(directory, name);
        try {
          const spec = parseYamlDocument(readFileSync(path, 'utf8'), path).value as CdiSpec | null;
          if (typeof spec?.kind === 'string') return [spec];
          throw new Error('the CDI spec has no "kind" field');
        } catch (error) {
          log.warn('failed to read a CDI spec file, ignoring its devices', {
            path,
            error: messageOf(error),
          });
          return [];
        }
      }),
  );
}

/** Returns the devices at or under the host path `real`. In the result, `path` replaces `real` as the prefix. */
function devicesIn(real: string, path: string, leftOut: ReadonlySet<string>): OciDevice[] {
  const stat = lstatSync(real, { throwIfNoEntry: false });
  if (stat?.isDirectory()) {
    return namesIn(real)
      .filter((name) => !leftOut.has(name))
      .flatMap((name) => devicesIn(join(real, name), `${path}/${name}`, leftOut));
  }
  return stat?.isCharacterDevice() || stat?.isBlockDevice() ? [device(stat, path)] : [];
}

function device(stat: Stats, path: string): OciDevice {
  const { rdev, mode, uid, gid } = stat;
  // In glibc's encoding, 12 bits of the major number are between the two parts of the minor number.
  const low = rdev % 2 ** 32;
  const high = Math.floor(rdev / 2 ** 32);
  return {
    path,
    type: stat.isBlockDevice() ? 'b' : 'c',
    major: ((low >>> 8) & 0xfff) + (high & ~0xfff),
    minor: (low & 0xff) + (((low >>> 20) << 8) + (high & 0xfff) * 2 ** 20),
    fileMode: mode & 0o7777,
    uid,
    gid,
  };
}

function namesIn(directory: string): string[] {
  try {
    return readdirSync(directory);
  } catch {
    return []; // The directory does not exist.
  }
}
