/** The fields of a stored mount that are read here. The dashboard imports this file, and cannot import generated code. */
type Mount = Readonly<{ type: string; volume?: Readonly<{ driver: string }> | undefined }>;
type TaskSpec<M> = Readonly<{ container?: Readonly<{ mounts: readonly M[] }> | undefined }>;

/** The driver of the volumes that DRBD replicates between two nodes. */
export const REPLICATED_DRIVER = 'replicated';

const GROUP_PREFIX = 'group:';

/**
 * Reports whether a mount uses a cluster volume. When a service is declared, control sets the driver of each `volume`
 * mount that names a replicated volume, so the result depends only on the stored spec.
 */
export function isClusterMount({ type, volume }: Mount): boolean {
  return type === 'cluster' || (type === 'volume' && volume?.driver === REPLICATED_DRIVER);
}

/** Returns the mounts that use a cluster volume. The source of each is a volume's name or `group:NAME`. */
export function clusterMounts<M extends Mount>(spec: TaskSpec<M> | undefined): M[] {
  return spec?.container?.mounts.filter(isClusterMount) ?? [];
}

/** Returns the group that a cluster mount's source selects, or undefined if the source is a volume's name. */
export function groupOfSource(source: string): string | undefined {
  return source.startsWith(GROUP_PREFIX) ? source.slice(GROUP_PREFIX.length) : undefined;
}

/** Returns the mount source that selects any volume of a group. */
export function sourceOfGroup(group: string): string {
  return `${GROUP_PREFIX}${group}`;
}
