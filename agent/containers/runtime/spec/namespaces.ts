import type { ContainerConfig } from '../types.ts';
import type { OciSpec } from './oci.ts';

type Host = Readonly<{
  cgroupVersion: 1 | 2;
  /** Returns the PID of another container's init process. */
  processOf: (id: string) => number;
}>;

/**
 * Returns the namespaces that a container creates or joins. The container uses the host's namespace for any type that
 * is omitted. Propagates the error from `processOf` if a container to join is not running.
 */
export function namespaces(
  config: Pick<ContainerConfig, 'network' | 'namespaces'>,
  host: Host,
): OciSpec['linux']['namespaces'] {
  const { network, namespaces: requested = {} } = config;
  const own = (type: string, file: string, mode = '') => {
    if (mode === 'host') return [];
    const [, other] = /^container:(.+)$/.exec(mode) ?? [];
    return other === undefined
      ? [{ type }]
      : [{ type, path: `/proc/${host.processOf(other)}/ns/${file}` }];
  };
  const defaultMode = host.cgroupVersion === 2 ? 'private' : 'host';
  return [
    { type: 'mount' },
    ...own('uts', 'uts', requested.uts),
    ...own('pid', 'pid', requested.pid),
    ...own('ipc', 'ipc', requested.ipc),
    ...own('cgroup', 'cgroup', requested.cgroup ?? defaultMode),
    ...(network.mode === 'none' ? [{ type: 'network' }] : []),
    ...(network.mode === 'netns' ? [{ type: 'network', path: network.path }] : []),
  ];
}

/**
 * Reports whether the OCI spec must be built at start time because it depends on other running containers or on host
 * mounts.
 */
export function isSpecifiedAtStart({
  namespaces: { pid, ipc } = {},
  mounts,
}: Pick<ContainerConfig, 'namespaces' | 'mounts'>): boolean {
  if (
    mounts.some((mount) => mount.type === 'image' || (mount.type === 'volume' && mount.subpath))
  ) {
    return true;
  }
  return ipc === 'shareable' || [pid, ipc].some((mode) => mode?.startsWith('container:'));
}
