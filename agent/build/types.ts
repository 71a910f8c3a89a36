import type { Descriptor } from '../image/manifest.ts';
import type { RawImageConfig } from '../image/raw-config.ts';
import type { ImageSource, LayersTarget } from '../image/source.ts';
import type { RegistryAuth } from '../image/types.ts';
import type { Plan } from './plan-types.ts';

/** Files that a client offers, or that were fetched for it. Links and `..` never lead out of them. */
export interface ContextFiles {
  /**
   * A folder of this host that has at least these paths (relative, `*`, `?` and `[..]` allowed) with all that lies below them and
   * the links that they go through; `.` is everything. What `ignore` (a .dockerignore file) leaves out may be missing. It stays
   * unchanged until `close`.
   */
  folder(paths: readonly string[], signal: AbortSignal): Promise<string>;
  /** Known before any file is fetched, such as a git commit: the same identity has the same files. */
  readonly identity?: string;
  /** Of what `folder` gave last: the same version has the same files, in all builds. Undefined where that is not known. */
  readonly version?: string | undefined;
  close(): Promise<void>;
}

/** What `--build-context`, and bake's linked targets, put in the place of a name. */
export type NamedContext =
  | Readonly<{ kind: 'files'; files: ContextFiles }>
  | Readonly<{ kind: 'image'; reference: string }>
  | Readonly<{ kind: 'built'; built: Built }>;

/** What only the client has. Each answers undefined, or throws `not-found`, where the client has none. */
export interface ClientSecrets {
  secret(id: string, signal: AbortSignal): Promise<Uint8Array | undefined>;
  /** Path of a socket on this host that reaches the client's agent, open until the build ends. */
  sshSocket(id: string, signal: AbortSignal): Promise<string | undefined>;
  credentials(registry: string, signal: AbortSignal): Promise<RegistryAuth | undefined>;
}

export type BuildLimits = Readonly<{
  memoryBytes?: number;
  memorySwapBytes?: number;
  cpuShares?: number;
  cpuPeriodUs?: number;
  cpuQuotaUs?: number;
  cpusetCpus?: string;
  cpusetMems?: string;
  cgroupParent?: string;
  shmSizeBytes?: number;
  ulimits?: readonly Readonly<{ name: string; soft: number; hard: number }>[];
}>;

export type AttestRequest = Readonly<{
  /** How the image was made; `max`: with build arguments and the Dockerfile. */
  provenance: 'min' | 'max' | undefined;
  /** Its packages. */
  sbom: boolean;
  builderId: string;
  /** Where the sources are, as the client says: `source`, `revision`. */
  vcs: Readonly<Record<string, string>> | undefined;
}>;

/** An OCI annotation for one document of a built image. */
export type Annotation = Readonly<{
  level: 'manifest' | 'manifest-descriptor' | 'index';
  /** Empty for all platforms. */
  platform: string;
  key: string;
  value: string;
}>;

/** One build, as either door of the API asks for it. */
export type BuildRequest = Readonly<{
  /** As read from the client, in any encoding that people save. `name` is for messages. */
  dockerfile: Readonly<{ name: string; content: Uint8Array }>;
  /** Of the ignore file that counts, empty without one. */
  ignore: string;
  /** The main context; undefined when there is none (`docker build - < Dockerfile`). */
  context: ContextFiles | undefined;
  /** By lower-case name. */
  namedContexts: ReadonlyMap<string, NamedContext>;
  target: string;
  /** `linux/amd64`; empty for this host's. */
  platform: string;
  /** `--build-arg`: a null takes the value from nowhere and still declares it. */
  args: Readonly<Record<string, string | null>>;
  labels: Readonly<Record<string, string>>;
  /** True for all, or the stages that are built anew. */
  noCache: boolean | readonly string[];
  /** Ask registries for base images even when they are here. */
  pull: boolean;
  /** Images and caches of registries. */
  cacheFrom: readonly string[];
  /** Caches that the client has. */
  cacheStores?: readonly Readonly<{ name: string; source: ImageSource }>[];
  network: string;
  extraHosts: readonly Readonly<{ name: string; address: string }>[];
  hostname: string;
  limits: BuildLimits;
  squash: boolean;
  /** Whether `FROM` and `--from` accept the prefix of an image id. Only the classic builder does, as in Docker. */
  acceptsIdPrefixes?: boolean;
  /** Only its warnings are wanted: none is an error, and without a target all stages count. */
  isCheck?: boolean;
  /** Only files are wanted (`-o DIR`): layers are not made ahead. */
  isForFiles?: boolean;
  /** `rewrite-timestamp`: no file of the image's own layers is newer than `SOURCE_DATE_EPOCH`. */
  rewritesTimes?: boolean;
  /** Documents that are stored beside the image; undefined for none. */
  attest?: AttestRequest | undefined;
  client: ClientSecrets;
}>;

/** Told in order. A vertex is one line of a client's display; the same id later changes it. */
export type BuildEvent =
  | Readonly<{ kind: 'vertex'; vertex: Vertex }>
  | Readonly<{
      kind: 'log';
      vertex: string;
      stream: 'stdout' | 'stderr';
      data: Uint8Array;
      atMs: number;
    }>
  | Readonly<{
      kind: 'transfer';
      vertex: string;
      /** Such as a layer's digest. */
      id: string;
      name: string;
      current: number;
      total: number;
      startedMs: number;
      completedMs?: number;
    }>
  | Readonly<{ kind: 'warning'; vertex: string; message: string; line?: number }>;

export type Vertex = Readonly<{
  /** `sha256:...`. */
  id: string;
  inputs: readonly string[];
  /** `[build 2/5] RUN make`. */
  name: string;
  startedMs?: number;
  completedMs?: number;
  isCached?: boolean;
  error?: string;
  /** Set for an instruction of the target stage and those it is built from: what `Step 2/5 : ...` shows. */
  instruction?: Readonly<{
    number: number;
    count: number;
    text: string;
    /** Digest that stands for all up to here, once completed. */
    result?: string;
  }>;
}>;

/** How an image came to be, as SLSA describes it: without the values of build arguments. */
export type Origin = Readonly<{ platform: string; type: string; predicate: object }>;

/** A finished build. Its files stay until it is closed. */
export interface Built {
  readonly config: RawImageConfig;
  readonly platform: string;
  /** Puts it among this host's images, by these names, ready to run; without names by its id alone. */
  store(
    names: readonly string[],
    onEvent: (event: BuildEvent) => void,
    signal: AbortSignal,
    annotations?: readonly Annotation[],
  ): Promise<Readonly<{ imageId: string; manifestDigest: string }>>;
  /** Sends the layers of its steps for builds elsewhere; `all`: also those that the image does not consist of. */
  shareSteps(to: LayersTarget, all: boolean, signal: AbortSignal): Promise<Descriptor>;
  /** One for each platform. */
  origins(signal: AbortSignal): Promise<readonly Origin[]>;
  /** Its root file system, mounted read-only while `use` runs. */
  withRoot<T>(use: (folder: string) => Promise<T>): Promise<T>;
  close(): Promise<void>;
}

/** What the cache keeps, as `docker system df` and `docker buildx du` show it. */
export type CacheRecord = Readonly<{
  id: string;
  parents: readonly string[];
  kind: 'regular' | 'source.local' | 'exec.cachemount';
  description: string;
  isInUse: boolean;
  /** Files that an image has, too. */
  isShared: boolean;
  sizeBytes: number;
  createdMs: number;
  lastUsedMs: number | undefined;
  useCount: number;
}>;

export type PruneRequest = Readonly<{
  /** Also what images share. */
  all: boolean;
  /** Keep this much. */
  keepBytes?: number;
  /** Keep no more than this, but for `keepBytes`. */
  mostBytes?: number;
  /** Remove until so much of the disk is free, but for `keepBytes`. */
  freeBytes?: number;
  /** Only what was not used since. */
  unusedSinceMs?: number;
  /** Further filters of Docker: `id`, `parent`, `type`, `description`, `inuse`, `shared`, `private`. */
  filters: Readonly<Record<string, readonly string[]>>;
  /** Additional condition, for BuildKit's filter expressions. */
  matches?: (record: CacheRecord) => boolean;
}>;

/** Makes images of Dockerfiles. Errors are ShoalError, a `BuildError` where a line of the Dockerfile is to blame. */
export interface Builder {
  /** Steps run as the plan allows, at the same time; aborting stops them and leaves nothing half done. */
  build(
    request: BuildRequest,
    onEvent: (event: BuildEvent) => void,
    signal: AbortSignal,
  ): Promise<Built>;
  /** Fetches the base images, and runs no step. */
  plan(
    request: BuildRequest,
    onEvent: (event: BuildEvent) => void,
    signal: AbortSignal,
  ): Promise<Plan>;
  /** One image of several, each for another platform. Closing the parts is left to the caller. */
  join(parts: readonly Built[]): Built;
  usage(): Promise<readonly CacheRecord[]>;
  /** Answers what was removed. */
  prune(request: PruneRequest): Promise<readonly CacheRecord[]>;
}
