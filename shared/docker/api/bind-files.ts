import type { Integer } from './common.ts';

/** A version of the files of a writable bind. All paths are those in its volume, which start with `content`. */
export type BindVersionJson = Readonly<{
  /** The source of the bind, such as `./src`. */
  Source: string;
  /** The name of the secret that holds the files. */
  Secret: string;
  /** The data directories of the stack's databases. */
  Databases: readonly string[];
}>;

/** The body of `POST /stacks/{name}/binds/compare`. */
export type BindCompareJson = BindVersionJson &
  Readonly<{
    /** A line `TYPE:SHA256 PATH` for each file and link, and `directory PATH` for each directory. A volume that has had the version does not need them. */
    Files?: readonly string[];
  }>;

/** A path that both the project and a task have changed, or whose shipped version is unknown. */
export type BindConflictJson = Readonly<{
  Path: string;
  /** A `database` is never overwritten. A `shipped-database` is one of which the project has its own copy, and is kept without a choice. */
  Kind: 'file' | 'database' | 'shipped-database';
  /** Set if an earlier deployment of this version has chosen to keep the path. */
  Kept?: true;
}>;

/** The result of a comparison for one node's copy of the volume. */
export type BindCopyJson = Readonly<{
  /** A node reports `unknown-version` if it needs `Files`. */
  State: 'missing' | 'current' | 'compared' | 'unknown-version' | 'unchecked';
  /** The reason for the state `unchecked`. */
  Problem?: string;
  /** Whether a running container mounts the copy. */
  InUse?: boolean;
  /** The number of paths that can be updated without a conflict. */
  Changes?: Integer;
  Conflicts?: readonly BindConflictJson[];
}>;

export type NodeBindCopyJson = Readonly<{ ID: string; Hostname: string; Copy: BindCopyJson }>;

/** The response of `POST /stacks/{name}/binds/compare`. */
export type BindCopiesJson = Readonly<{ Nodes: readonly NodeBindCopyJson[] }>;

/** The body of `POST /stacks/{name}/binds/prepare`. */
export type BindPreparationJson = BindVersionJson &
  Readonly<{
    /** The IDs of the nodes whose copies were compared. */
    Nodes: readonly string[];
    /** The conflicts in which the volume's file stays. */
    Keep: readonly string[];
    /** The conflicts in which the project's file replaces it. */
    Overwrite: readonly string[];
    /** Whether any other conflict fails the start of a task. Otherwise the volume's file stays. */
    Strict: boolean;
  }>;
