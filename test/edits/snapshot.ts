// What the test can see of a stack.

export type DataMount = Readonly<{
  path: string;
  volume: string;
  /** The directory on the test machine that has the mount's files. */
  directory: string;
  isWritable: boolean;
  rows: readonly string[];
}>;

export type Container = Readonly<{
  id: string;
  host: string;
  /** The service's name in the Compose file. */
  service: string;
  slot: number;
  /** The image's reference without its digest. */
  image: string;
  imageId: string;
  variables: Readonly<Record<string, string>>;
  /** The content of each secret, by its name in the Compose file. */
  secrets: Readonly<Record<string, string>>;
  /** The content of each config, read-only bind and seeded bind, by its name in the project. */
  files: Readonly<Record<string, string>>;
  mounts: readonly DataMount[];
  /** The sorted names of the stack's networks to which the container is attached. */
  networks: readonly string[];
}>;

/** A problem of one of the stack's services in `shoal status`. */
export type Problem = Readonly<{ service: string; kind: string; cause: string; remedy: string }>;

export type Snapshot = Readonly<{
  containers: readonly Container[];
  /** The services that exist without a container, and therefore answer on no port. */
  idle: readonly string[];
  /** The service that answers on each public port and host name. */
  endpoints: Readonly<Record<string, string>>;
}>;

/** The report of the program in a container. `values` has its `build`, its variables by name, and its files by path. */
export type Report = Readonly<{ service: string; values: Readonly<Record<string, string>> }>;

/** Describes a network in the value `networks` of a report. */
export const networkText = (name: string, isInternal: boolean): string =>
  isInternal ? `${name} (internal)` : name;
