// The kinds of storage that a service can write to. The generator, the Compose file and the judge all read this table.

export type Place = Readonly<{
  /** Whether all containers that mount the storage see the same files. Otherwise, each replica has its own. */
  isShared: boolean;
  /**
   * The time from which a task may wait for the storage's host. Rows in a `never` place are not compared, because a task
   * leaves them behind.
   */
  bindsFrom: 'start' | 'first-write' | 'never';
  /** Set if a drain cannot move the storage. */
  isImmovable?: true;
  /** Set if the replicas have separate copies until the first write, and see that write only after they have been replaced. */
  isSharedLate?: true;
  /** Returns the source in the short syntax of `volumes`, which is empty for an anonymous volume. Absent for an image's volume. */
  source?: (stack: string, storage: string) => string;
  /** What must exist before the first deployment. */
  needs?: 'volume-key' | 'host-directory' | 'project-directory' | 'project-file';
}>;

/** The directory that contains the host paths. Each host has its own. */
export const DISK = '/srv';

const inProject = (_: string, storage: string) => `./${storage}`;

const TABLE = {
  named: { isShared: true, bindsFrom: 'start', source: (_, name) => name, needs: 'volume-key' },
  hostPath: {
    isShared: true,
    bindsFrom: 'start',
    isImmovable: true,
    source: (stack, storage) => `${DISK}/${stack}/${storage}`,
    needs: 'host-directory',
  },
  missingBind: { isShared: true, bindsFrom: 'start', source: inProject },
  emptyBind: { isShared: true, bindsFrom: 'start', source: inProject, needs: 'project-directory' },
  filledBind: {
    isShared: true,
    bindsFrom: 'first-write',
    isSharedLate: true,
    source: inProject,
    needs: 'project-file',
  },
  anonymous: { isShared: false, bindsFrom: 'first-write', source: () => '' },
  imageVolume: { isShared: false, bindsFrom: 'first-write' },
  databaseVolume: { isShared: false, bindsFrom: 'start' },
  temporaryVolume: { isShared: false, bindsFrom: 'never' },
  // The container's writable layer. container-rows.ts has the rules for its rows.
  container: { isShared: false, bindsFrom: 'never' },
} as const satisfies Record<string, Place>;

export type PlaceName = keyof typeof TABLE;
export const PLACES: Readonly<Record<PlaceName, Place>> = TABLE;

/** The files below a mount to which rows are appended. A `filledBind` starts with the first one. */
export const ROW_FILES = ['rows.txt', 'nested/rows.txt'] as const;
