// Finds the host paths that are on file servers, without accessing a file system that can hang.
import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { Limiter } from '../../../../shared/async/limiter.ts';
import { messageOf } from '../../../../shared/errors.ts';
import type { FileServerPaths } from '../../../../shared/gen/shoal/v1/objects.ts';
import {
  canHang,
  hangableMountOf,
  hangableMounts,
  partlyResolved,
} from '../../../../shared/io/file-systems.ts';
import { type MountEntry, mountAt, parseMountinfo } from '../../../../shared/linux/mountinfo.ts';
import type { Log } from '../../../../shared/log.ts';
import { sameValue } from '../../../../shared/model/equal.ts';
import { isHostPath, isWithin } from '../../../../shared/model/volume/bind-paths.ts';
import { isRemoteFileSystem } from '../../../../shared/model/volume/classify.ts';
import { isFileServerPath } from '../../../../shared/model/volume/file-servers.ts';
import type { Container } from '../../runtime/types.ts';
import { kindsOfFstab, kindsOfMap, kindsOfUnit, type MountKinds } from '../automounts.ts';
import { isRunning, writesOfContainer } from '../container-writes.ts';

type Deps = Readonly<{
  /** The directories of shoald. The mounts in them belong to volumes and containers, and are not reported. */
  ownDirectories: readonly string[];
  containers(): Promise<readonly Container[]>;
  /** The directory that has `proc` and `etc`. Defaults to `/`. */
  root?: string;
  /** The directories that are searched for symbolic links to file servers. */
  linkDirectories?: readonly string[];
  log: Log;
}>;

/** Other links are found when a container mounts a path through them. */
const LINK_DIRECTORIES = [
  '/',
  '/data',
  '/media',
  '/mnt',
  '/opt',
  '/srv',
  '/var',
  '/var/lib',
  '/var/www',
];
const UNIT_DIRECTORY = 'etc/systemd/system';
const MAX_REPORTED = 128;

export class FileServers {
  readonly #deps: Deps;
  readonly #turns = new Limiter(1);
  #report: FileServerPaths | undefined;
  #mounts: ReadonlyMap<string, boolean> = new Map();
  /** Whether the kernel has given a container a file server for a host path. */
  #observed: ReadonlyMap<string, boolean> = new Map();

  constructor(deps: Deps) {
    this.#deps = deps;
  }

  /** Undefined if the host uses no file server. */
  get report(): FileServerPaths | undefined {
    return this.#report;
  }

  /** Reads the mounts again. Returns true if the report has changed. Never rejects. */
  refresh(): Promise<boolean> {
    return this.#turns.run(async () => {
      const before = this.#report;
      this.#report = await this.#read().catch((error: unknown) => {
        this.#deps.log.warn('cannot list the file servers', { error: messageOf(error) });
        return before;
      });
      return !sameValue(before, this.#report);
    });
  }

  async #read(): Promise<FileServerPaths | undefined> {
    this.#mounts = await this.#readMounts();
    const kinds = new Map(this.#mounts);
    const mounted = reportOf(kinds);
    if (mounted === undefined) return undefined;
    const containers = await this.#deps.containers();
    const sources = new Set(
      containers.flatMap(({ config }) => writesOfContainer(config).map(({ name }) => name)),
    );
    await this.#observe(containers, sources);
    const hangable = hangableMounts();
    for (const path of [...(await this.#links()), ...[...sources].filter(isHostPath)]) {
      const isRemote =
        this.#observed.get(path) ?? isFileServerPath(mounted, partlyResolved(path, hangable));
      const clean = join(path, '.');
      const isListed = isFileServerPath(pathsOf(kinds), clean);
      if (isRemote !== isListed && !path.split('/').includes('..')) kinds.set(clean, isRemote);
    }
    return reportOf(kinds);
  }

  /** Returns whether each mount point has a file server. */
  async #readMounts(): Promise<Map<string, boolean>> {
    const { root = '/', ownDirectories } = this.#deps;
    const skipped = ['/proc', '/sys', ...ownDirectories];
    // Each diskless host has its own root directory on the server.
    const mounts = parseMountinfo(await readFile(join(root, 'proc/self/mountinfo'), 'utf8')).filter(
      ({ point }) => point !== '/' && !skipped.some((one) => isWithin(one, point)),
    );
    const kinds = new Map<string, boolean>();
    for (const mount of mounts) {
      // A mount hides the earlier ones below it.
      for (const point of kinds.keys()) if (isWithin(mount.point, point)) kinds.delete(point);
      kinds.set(mount.point, isRemoteFileSystem(mount.type));
      if (mount.type !== 'autofs') continue;
      // An idle automount is unmounted, and stays what it was.
      for (const [point, isRemote] of [...this.#mounts, ...(await this.#configured(mount))])
        if (isWithin(mount.point, point)) kinds.set(point, isRemote);
    }
    return kinds;
  }

  async #configured({ source, point }: MountEntry): Promise<MountKinds> {
    const { root = '/' } = this.#deps;
    const read = async (path: string) =>
      canHang(join(root, path)) ? '' : readFile(join(root, path), 'utf8').catch(() => '');
    if (source === '-hosts') return [[point, true]];
    if (source.startsWith('/etc/')) return kindsOfMap(await read(source), point);
    const names = await readdir(join(root, UNIT_DIRECTORY)).catch(() => []);
    const units = await Promise.all(
      names
        .filter((name) => name.endsWith('.mount'))
        .map((name) => read(join(UNIT_DIRECTORY, name))),
    );
    const all = [...kindsOfFstab(await read('etc/fstab')), ...units.flatMap(kindsOfUnit)];
    return all.filter(([other]) => other === point);
  }

  /** The mounts of a running container show where its paths lead, also through links on a file system that can hang. */
  async #observe(containers: readonly Container[], sources: ReadonlySet<string>): Promise<void> {
    const { root = '/' } = this.#deps;
    const observed = new Map([...this.#observed].filter(([path]) => sources.has(path)));
    for (const { config, state } of containers.filter(isRunning)) {
      const binds = writesOfContainer(config).filter(({ name }) => isHostPath(name));
      if (binds.length === 0) continue;
      const table = join(root, `proc/${state.pid}/mountinfo`);
      const mountinfo = await readFile(table, 'utf8').catch(() => '');
      for (const { name, target } of binds) {
        const type = mountAt(mountinfo, join(target, '.'))?.type ?? 'autofs';
        if (type !== 'autofs') observed.set(name, isRemoteFileSystem(type));
      }
    }
    this.#observed = observed;
  }

  async #links(): Promise<string[]> {
    const hangable = hangableMounts();
    const links: string[] = [];
    for (const directory of this.#deps.linkDirectories ?? LINK_DIRECTORIES) {
      if (hangableMountOf(directory, hangable)) continue;
      for (const entry of await readdir(directory, { withFileTypes: true }).catch(() => []))
        if (entry.isSymbolicLink()) links.push(join(directory, entry.name));
    }
    return links;
  }
}

function pathsOf(kinds: ReadonlyMap<string, boolean>): FileServerPaths {
  const points = [...kinds.keys()].sort();
  return {
    paths: points.filter((point) => kinds.get(point)),
    localPaths: points.filter((point) => !kinds.get(point)),
  };
}

/** Omits a file server if its local paths exceed the limit, because a path that is not reported counts as local. */
function reportOf(kinds: ReadonlyMap<string, boolean>): FileServerPaths | undefined {
  const all = pathsOf(kinds);
  const paths: string[] = [];
  let localPaths = new Set<string>();
  for (const path of all.paths.slice(0, MAX_REPORTED)) {
    const more = new Set([...localPaths, ...all.localPaths.filter((one) => isWithin(path, one))]);
    if (more.size > MAX_REPORTED) continue;
    paths.push(path);
    localPaths = more;
  }
  return paths.length > 0 ? { paths, localPaths: [...localPaths] } : undefined;
}
