import { tmpfsOptions } from '../../../../shared/model/volume/tmpfs-options.ts';
import { unreachable } from '../../../../shared/unreachable.ts';
import { MOUNTS } from '../spec/defaults.ts';
import type { OciMount } from '../spec/oci.ts';
import type { ContainerConfig, ContainerMount } from '../types.ts';

/** Host paths of the files that Shoal bind-mounts into a container. */
export type BoundPaths = Readonly<{
  hostname: string;
  hosts: string;
  resolvConf: string;
  files: readonly string[];
  init: Readonly<{ source: string; target: string }> | undefined;
  /** Host directory to mount as a shared /dev/shm. Undefined if the container has a private one. */
  sharedMemory?: string | undefined;
}>;

const TMPFS_MODE = 0o1777;
const SHARED_MEMORY = '/dev/shm';
const READ_ONLY = 'ro';

/**
 * Returns all mounts in mount order. Docker's defaults come first, followed by the container's mounts with parents
 * before children. A container mount replaces a default mount that has the same target.
 */
export function mounts(config: ContainerConfig, paths: BoundPaths): OciMount[] {
  const own = [
    ...config.mounts.flatMap((mount) => toOciMount(mount) ?? []),
    ...config.files.map((file, index) => bind(paths.files[index] ?? '', file.target, true)),
    ...(paths.init === undefined ? [] : [bind(paths.init.source, paths.init.target, true)]),
  ];
  const taken = new Set(own.map((mount) => mount.destination));
  const given = [
    bind(paths.resolvConf, '/etc/resolv.conf', config.readOnly),
    bind(paths.hostname, '/etc/hostname', config.readOnly),
    bind(paths.hosts, '/etc/hosts', config.readOnly),
  ].filter((mount) => !taken.has(mount.destination));
  return [
    ...defaultMounts(config, paths.sharedMemory).filter(
      ({ destination }) =>
        !taken.has(destination) && !(taken.has('/dev') && destination.startsWith('/dev/')),
    ),
    ...[...given, ...own].sort((a, b) => depth(a.destination) - depth(b.destination)),
  ];
}

/**
 * Returns the mode for submounts of a read-only bind mount. They are read-only by default, as in Docker 25 and later.
 */
export function submountsOf(
  bind: Readonly<{ readOnlyNonRecursive: boolean; readOnlyForceRecursive: boolean }> | undefined,
): 'writable' | 'read-only' | 'forced' {
  if (bind?.readOnlyNonRecursive) return 'writable';
  return bind?.readOnlyForceRecursive ? 'forced' : 'read-only';
}

/**
 * Returns the rootfs propagation that the container's mounts require, or undefined to use the OCI runtime's default.
 */
export function rootPropagation(mounts: readonly OciMount[]): string | undefined {
  const requested = new Set(mounts.flatMap(({ options }) => options));
  if (requested.has('shared') || requested.has('rshared')) return 'shared';
  return requested.has('slave') || requested.has('rslave') ? 'rslave' : undefined;
}

function defaultMounts(config: ContainerConfig, sharedMemory: string | undefined): OciMount[] {
  const { security = {}, namespaces = {}, shmBytes } = config;
  const writable = (path: string) =>
    (path === '/sys' && security.privileged) ||
    (path === '/sys/fs/cgroup' && (security.writableCgroups ?? security.privileged));
  return MOUNTS.flatMap((mount): OciMount[] => {
    const { destination, options } = mount;
    if (writable(destination)) {
      return [{ ...mount, options: options.filter((option) => option !== READ_ONLY) }];
    }
    if (destination !== SHARED_MEMORY) return [mount];
    if (namespaces.ipc === 'none') return [];
    // With `--ipc host`, mount the host's /dev/shm without adding `noexec`, because the host may allow execution there.
    if (sharedMemory === SHARED_MEMORY) return [bind(sharedMemory, SHARED_MEMORY, false)];
    if (sharedMemory !== undefined) {
      // Repeat the mount flags of the source, because crun would otherwise clear them on the bind mount.
      const shared = bind(sharedMemory, SHARED_MEMORY, false);
      return [{ ...shared, options: [...shared.options, 'nosuid', 'noexec', 'nodev'] }];
    }
    const size = (option: string) => (option.startsWith('size=') ? `size=${shmBytes}` : option);
    return [shmBytes ? { ...mount, options: options.map(size) } : mount];
  });
}

/**
 * Converts a container mount to an OCI mount. Returns undefined for an image mount that is not mounted on the host yet.
 */
function toOciMount(mount: ContainerMount): OciMount | undefined {
  switch (mount.type) {
    case 'bind': {
      const propagation = mount.propagation || 'rprivate';
      // crun makes the bind recursive if the propagation is recursive, so drop the "r" prefix for a non-recursive bind.
      const options = mount.recursive
        ? ['rbind', propagation]
        : ['bind', propagation.replace(/^r/, '')];
      return {
        destination: clean(mount.target),
        type: 'bind',
        source: mount.source,
        options: [
          ...options,
          ...readOnlyOptions(mount),
          ...(mount.restrictions ?? []),
          ...(mount.flags ?? []),
        ],
      };
    }
    case 'volume':
      return bind(mount.source, mount.target, mount.readOnly);
    case 'image':
      return mount.source === undefined ? undefined : bind(mount.source, mount.target, true);
    case 'tmpfs':
      return {
        destination: clean(mount.target),
        type: 'tmpfs',
        source: 'tmpfs',
        options: tmpfsOptions([
          'noexec',
          'nosuid',
          'nodev',
          'rprivate',
          `mode=${(mount.mode || TMPFS_MODE).toString(8)}`,
          ...(mount.sizeBytes > 0 ? [`size=${mount.sizeBytes}`] : []),
          ...(mount.readOnly ? [READ_ONLY] : []),
          ...(mount.options ?? []),
        ]),
      };
    default:
      return unreachable(mount);
  }
}

function readOnlyOptions({
  readOnly,
  submounts = 'writable',
}: Extract<ContainerMount, { type: 'bind' }>): string[] {
  if (!readOnly) return [];
  // Pass both options, because runc before 1.1 ignores `rro` and would leave the whole bind mount writable.
  return submounts === 'writable' ? [READ_ONLY] : [READ_ONLY, 'rro'];
}

function bind(source: string, target: string, readOnly: boolean): OciMount {
  return {
    destination: clean(target),
    type: 'bind',
    source,
    options: ['rbind', 'rprivate', ...(readOnly ? [READ_ONLY] : [])],
  };
}

function clean(path: string): string {
  return `/${path.split('/').filter(Boolean).join('/')}`;
}

function depth(path: string): number {
  return path.split('/').length;
}

/** Returns the cluster volumes that a container mounts as file systems. Any access to their files can block indefinitely. */
export function clusterVolumesOf(config: Pick<ContainerConfig, 'mounts'>) {
  return config.mounts.flatMap((mount) => (mount.type === 'volume' && mount.clusterVolume) || []);
}
