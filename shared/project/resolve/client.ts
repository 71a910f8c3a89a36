import type { BindConflictJson, BindVersionJson } from '../../docker/api/bind-files.ts';
import type { ShippedEntry, ShippedPackage } from '../../shipped/archive.ts';
import type { Loaded } from '../compose/load.ts';
import type { ClusterApi } from '../steps/apply.ts';

/** The merged Compose files of a project, and the variables with which they were interpolated. */
export type Project = Loaded &
  Readonly<{ unsetVariables?: readonly string[] }> &
  Readonly<{
    variables: Readonly<Record<string, string | undefined>>;
    /** Returns the stored content that takes the place of a file of a secret or config, if there is any. */
    storedFile?: (path: string) => Uint8Array | undefined;
  }>;

export type ClusterReader = Pick<ClusterApi, 'get'>;

export type LocalFiles = Readonly<{
  entries: readonly ShippedEntry[];
  /** Describes each file that is omitted or changed. */
  notes: readonly string[];
  /** The links that are omitted because they leave the source, as paths in the source. */
  omittedLinks: readonly string[];
  /** The paths of the entries that Git tracks. */
  committed?: ReadonlySet<string>;
}>;

export type BindCopy = Readonly<{
  nodeId: string;
  hostname: string;
  isInUse: boolean;
  /** Whether tasks use only other copies. */
  isLeftover: boolean;
  changes: number;
  conflicts: readonly Readonly<{ path: string; kind: BindConflictJson['Kind']; isKept: boolean }>[];
}>;

/** `copies` are those that lack the version. `unchecked` has the reasons why there can be others. */
export type BindCopies = Readonly<{ copies: readonly BindCopy[]; unchecked: readonly string[] }>;

/** Provides the sources of binds. The CLI reads them from disk, and the dashboard has only what is deployed. */
export type BindFiles = Readonly<{
  /** Whether the daemon is on another machine. */
  isRemote: boolean;
  exists: (path: string) => boolean;
  /** Reads the file or directory `root` of the project in `directory`, without the content of the paths in `hollow`. */
  read: (directory: string, root: string, hollow: readonly string[]) => LocalFiles;
  /** Reports whether the project is in a Git checkout, and the nodes can choose the owners of its files. */
  shipsCommit?: () => Promise<boolean>;
  pack: (entries: readonly ShippedEntry[], salt: string) => Promise<ShippedPackage>;
  /** Compares the files of a writable bind with its volume on the nodes. */
  compare?: (version: BindVersionJson, entries: readonly ShippedEntry[]) => Promise<BindCopies>;
  /** If present, deployed binds stay as they are. Returns the secret that holds the deployed files of a source. */
  deployedSecret?: (source: string) => string | undefined;
}>;

/** Returns the status of an API error, or undefined for any other error. */
export function statusOfError(error: unknown): unknown {
  return error instanceof Error && 'status' in error ? error.status : undefined;
}
