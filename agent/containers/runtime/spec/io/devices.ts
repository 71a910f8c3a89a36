import { constants, lstatSync, readdirSync, readFileSync, realpathSync, type Stats } from 'node:fs';
import { join, resolve } from 'node:path';
import { messageOf } from '../../../../../shared/errors.ts';
import { canHang, hangableMounts } from '../../../../../shared/io/file-systems.ts';
import { runOnPath } from '../../../../../shared/io/run-on-path.ts';
import type { Log } from '../../../../../shared/log.ts';
import { parseYamlDocument } from '../../../../../shared/yaml/io/yaml-document.ts';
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

/** Prints the mode, owner, group, major and minor number, and path of each device at or below a path. */
const FIND_DEVICES = [
  '(',
  '-type',
  'b',
  '-o',
  '-type',
  'c',
  ')',
  '-exec',
  'stat',
  '-L',
  '--printf',
  '0x%f %u %g 0x%t 0x%T %n\\0',
  '{}',
  '+',
];

/** Finds only the devices on file systems that cannot hang. `lookUpDevices` also finds the others. */
export const hostDevices: HostDevices = {
  at: (path) => {
    try {
      return canHang(path)
        ? undefined
        : devicesIn(realpathSync(path), '', new Set(), hangablePoints());
    } catch {
      return undefined; // The path does not exist.
    }
  },
  all: () => devicesIn('/dev', '/dev', SKIPPED_ENTRIES, hangablePoints()),
};

/** Extends `known` with the devices at those `paths` that only a child process may access. */
export async function lookUpDevices(
  known: HostDevices,
  paths: readonly string[],
  signal?: AbortSignal,
): Promise<HostDevices> {
  const found = new Map<string, OciDevice[] | undefined>();
  for (const path of paths.filter(canHang)) {
    const start = resolve(path);
    const { status, stdout } = await runOnPath(path, 'find', ['-H', start, ...FIND_DEVICES], {
      signal,
    });
    const devices = stdout
      .split('\0')
      .slice(0, -1)
      .map((line): OciDevice => {
        const fields = line.split(' ');
        const [mode = 0, uid = 0, gid = 0, major = 0, minor = 0] = fields.splice(0, 5).map(Number);
        const type = (mode & constants.S_IFMT) === constants.S_IFBLK ? 'b' : 'c';
        return {
          path: fields.join(' ').slice(start.length),
          type,
          major,
          minor,
          fileMode: mode & 0o7777,
          uid,
          gid,
        };
      });
    found.set(path, status === 0 || devices.length > 0 ? devices : undefined);
  }
  return {
    at: (path) => (found.has(path) ? found.get(path) : known.at(path)),
    all: () => known.all(),
  };
}

const hangablePoints = () => new Set(hangableMounts().map(({ point }) => point));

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
function devicesIn(
  real: string,
  path: string,
  leftOut: ReadonlySet<string>,
  hangable: ReadonlySet<string>,
): OciDevice[] {
  if (hangable.has(real)) return [];
  const stat = lstatSync(real, { throwIfNoEntry: false });
  if (stat?.isDirectory()) {
    return namesIn(real)
      .filter((name) => !leftOut.has(name))
      .flatMap((name) => devicesIn(join(real, name), `${path}/${name}`, leftOut, hangable));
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
