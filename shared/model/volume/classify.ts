// Decides whether a mount or a host path can hold data. Every rule about data uses this file.

import { PLACE_VOLUME_LABEL } from '../../labels/names.ts';
import { isWithin, normalizedPath } from './bind-paths.ts';
import { isClusterMount } from './cluster-mounts.ts';
import { isAnonymousVolumeName } from './derived-volumes.ts';

/** `unknown` can be data or not. Callers must treat it as data. */
export type DataClass = 'data' | 'disposable' | 'unknown';

type StringMap = Readonly<Record<string, string>>;

/** The fields of a stored mount that are read here. The dashboard imports this file, and cannot import generated code. */
export type MountFields = Readonly<{
  type: string;
  source: string;
  target: string;
  readOnly: boolean;
  volume?: Readonly<{ driver: string; driverOptions: StringMap }> | undefined;
}>;

/** Where the files of a mount are. */
export type MountStorage = Readonly<{
  /**
   * - `memory`: a tmpfs.
   * - `anonymous`: a volume that is deleted with its task.
   * - `volume`: a named volume on the node's disk.
   * - `path`: a path of the host, also through a volume with the option `bind`.
   * - `cluster`: a replicated volume or a CSI volume.
   * - `remote`: a volume on a file server.
   * - `foreign`: a volume of a plugin or on a device. Shoal cannot see whether other nodes can reach it.
   */
  kind: 'memory' | 'anonymous' | 'volume' | 'path' | 'cluster' | 'remote' | 'foreign';
  /** The volume's name or the host path. It can contain templates. */
  name: string;
}>;

type PathRule = Readonly<{
  class: DataClass;
  /** Shoal guarantees a `node` path on every node, the operating system provides a `system` path, and someone has created a `user` path. */
  origin: 'node' | 'system' | 'user';
  paths?: readonly string[];
  /** These directories match with everything below them. */
  trees?: readonly string[];
  pattern?: RegExp;
}>;

const under = (directory: string, names: string) =>
  names.split(' ').map((name) => `${directory}/${name}`);

/** The first rule that matches a host path applies. Any other path is a user's data. */
const PATH_RULES: readonly PathRule[] = [
  { class: 'unknown', origin: 'node', pattern: /^\/var\/lib\/docker\/volumes\/./ },
  {
    class: 'disposable',
    origin: 'node',
    paths: ['/', '/dev', '/etc/localtime', '/var/run/docker.sock', '/run/docker.sock'],
    trees: ['/proc', '/sys', '/var/lib/docker', '/run/shoal', '/var/run/shoal'],
  },
  // Monitoring agents and tools mount these paths to see the host.
  {
    class: 'disposable',
    origin: 'system',
    paths: [
      ...['/etc', '/etc/ssl', '/lib', '/run', '/run/dbus', '/run/udev', '/tmp', '/usr', '/var'],
      ...under('/etc', 'group hostname hosts machine-id os-release passwd resolv.conf timezone'),
      ...under('/usr', 'lib share src'),
      ...under('/var', 'lib log run run/dbus tmp'),
    ],
    trees: [
      ...['/boot', '/dev', '/etc/ssl/certs'],
      ...['/lib', '/usr/lib'].flatMap((lib) => under(lib, 'firmware modules os-release systemd')),
      ...under('/usr/share', 'ca-certificates fonts locale zoneinfo'),
    ],
    pattern: /^(\/usr)?\/lib\/\w+-linux-gnu|^\/usr\/src\/(linux-|kernels)/,
  },
  // Every host has these directories, but they can also contain a user's files.
  {
    class: 'unknown',
    origin: 'system',
    paths: ['/home', '/media', '/mnt', '/opt', '/srv'],
    trees: ['/etc/ssl', '/lib', '/usr/lib'],
  },
  // Removable disks are mounted below /run/media.
  { class: 'unknown', origin: 'user', trees: ['/run/media', '/usr/share', '/usr/src'] },
  {
    class: 'disposable',
    origin: 'user',
    trees: ['/run', '/var/run', '/var/lock', '/tmp/.X11-unix'],
    pattern: /\.sock(et)?$/,
  },
];

/** Directories for logs, caches and temporary files. A name applies at any depth and in any case, and a path only once. */
export const SCRATCH_DIRECTORIES: readonly string[] = [
  ...['/dev', '/run', '/var/run', '/var/lock'],
  ...['log', 'logs', '_logs', 'tmp', '.tmp', 'temp'],
  ...['cache', 'caches', '.cache', '__pycache__', '.npm'],
];
/** Directories of installed packages and generated code, which a program creates again. */
export const GENERATED_DIRECTORIES: readonly string[] = [
  ...['node_modules', 'site-packages', 'dist-packages', '.yarn', '.pnpm-store', '.next', '.nuxt'],
  ...['/var/lib/apt', '/var/lib/dpkg', '/var/lib/nginx', '/var/lib/php'],
];
/** Images declare volumes at these paths so that they can run with a read-only root file system. */
const TEMPORARY_TARGETS = ['/tmp', '/var/tmp', '/run', '/var/run', '/var/cache/nginx'];
/** Matches the types of network file systems, whose content is the same on every host. */
const REMOTE_TYPE =
  /^(fuse\.)?(nfs|cifs|smb|ceph|glusterfs|lustre|beegfs|gpfs|juicefs|sshfs|s3fs|gcsfuse)/;

export const isRemoteFileSystem = (type: string): boolean => REMOTE_TYPE.test(type);

function ruleOf(given: string): PathRule | undefined {
  const path = normalizedPath(given);
  return PATH_RULES.find(
    ({ paths, trees, pattern }) =>
      paths?.includes(path) || trees?.some((tree) => isWithin(tree, path)) || pattern?.test(path),
  );
}

/** Classifies what a container can write to a path of its host. */
export const classifyHostPath = (path: string): DataClass => ruleOf(path)?.class ?? 'data';

export const isDataPath = (path: string): boolean => classifyHostPath(path) !== 'disposable';

/** Reports whether every node provides the path, if necessary through Shoal's emulation of Docker's paths. */
export const isOnEveryNode = (path: string): boolean => ruleOf(path)?.origin === 'node';

/**
 * Reports whether the operating system provides the path. If all current nodes have it, nodes that join later are expected to
 * have it too. That does not decide whether the path can hold data.
 */
export const isSystemPath = (path: string): boolean => (ruleOf(path)?.origin ?? 'user') !== 'user';

export function storageOf({
  type,
  source,
  volume,
}: Pick<MountFields, 'type' | 'source' | 'volume'>): MountStorage {
  const stored = (kind: MountStorage['kind'], name = source) => ({ kind, name });
  if (type === 'bind') return stored('path');
  if (isClusterMount({ type, volume })) return stored('cluster');
  if (type !== 'volume') return stored(['tmpfs', 'image'].includes(type) ? 'memory' : 'foreign');
  const { driver = '', driverOptions: options = {} } = volume ?? {};
  if (!['', 'local'].includes(driver)) return stored('foreign');
  if (Object.keys(options).length === 0)
    return stored(source === '' || /\.Task\.(ID|Name)/.test(source) ? 'anonymous' : 'volume');
  if (options.type === 'tmpfs') return stored('memory');
  if (/(^|,)\s*r?bind\s*(,|$)/.test(options.o ?? '')) return stored('path', options.device ?? '');
  return stored(isRemoteFileSystem(options.type ?? '') ? 'remote' : 'foreign');
}

/** Reports whether a service's labels declare its local volumes to be caches. */
export const hasCacheVolumes = (labels: StringMap = {}): boolean =>
  labels[PLACE_VOLUME_LABEL]?.trim() === 'ignore';

/**
 * Reports whether a path in a container is for temporary files, sockets, packages, caches or logs, so that a task does not
 * wait for a mount there. A database can keep its journal in a directory with such a name, so only the system's own count for it.
 */
export function isScratchTarget(given: string, isDatabase = false): boolean {
  const target = normalizedPath(given);
  if (TEMPORARY_TARGETS.includes(target) || isOneOf(GENERATED_DIRECTORIES, target)) return true;
  if (['/run', '/var/run', '/var/lock'].some((tree) => isWithin(tree, target))) return true;
  if (/\.sock(et)?$/.test(target)) return true;
  if (isDatabase) return false;
  const isInTree = ['/var/log', '/var/cache'].some((tree) => isWithin(tree, target));
  // A directory such as `uploads/tmp` has the files of users.
  return (
    isInTree ||
    (isOneOf(SCRATCH_DIRECTORIES, target) && !/\/(uploads?|media|data|files)\//.test(target))
  );
}

/** Reports whether a path is one of the absolute `directories`, or ends in one of the others. */
function isOneOf(directories: readonly string[], path: string): boolean {
  return directories.some((one) => (one.startsWith('/') ? path === one : path.endsWith(`/${one}`)));
}

/** Classifies what a container can write through a mount. `labels` are those of its service. */
export function classifyMount(mount: MountFields, labels?: StringMap): DataClass {
  const { kind, name } = storageOf(mount);
  if (mount.readOnly || kind === 'memory') return 'disposable';
  if (kind === 'path') return classifyHostPath(name);
  if (kind !== 'volume' && kind !== 'anonymous') return 'data';
  const target = mount.target.replace(/\/+$/, '');
  if (isOneOf(GENERATED_DIRECTORIES, target) || hasCacheVolumes(labels)) return 'disposable';
  if (kind === 'volume' && !isAnonymousVolumeName(name)) return 'data';
  return TEMPORARY_TARGETS.includes(target) ? 'disposable' : 'unknown';
}

export const isDataMount = (mount: MountFields, labels?: StringMap): boolean =>
  classifyMount(mount, labels) !== 'disposable';

/** Reports whether a task can write data through a mount that outlives the task. */
export const isPersistentMount = (mount: MountFields, labels?: StringMap): boolean =>
  isDataMount(mount, labels) && mount.source !== '' && storageOf(mount).kind !== 'anonymous';

type MountJson = Readonly<{
  Type?: string;
  Source?: string;
  Target?: string;
  ReadOnly?: boolean;
  VolumeOptions?: Readonly<{ DriverConfig?: Readonly<{ Name?: string; Options?: StringMap }> }>;
}>;

/** Converts a mount of the Engine API. */
export function mountOfJson(json: MountJson): MountFields {
  const { Type = 'volume', Source = '', Target = '', ReadOnly = false } = json;
  const { Name = '', Options = {} } = json.VolumeOptions?.DriverConfig ?? {};
  const volume = { driver: Name, driverOptions: Options };
  return { type: Type, source: Source, target: Target, readOnly: ReadOnly, volume };
}
