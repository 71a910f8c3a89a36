import type { Descriptor } from '../image/manifest.ts';
import type { RawImageConfig } from '../image/raw-config.ts';
import type { ImageSource, LayersTarget } from '../image/source.ts';
import type { NewNames, RegistryAuth } from '../image/types.ts';
import type { Plan } from './plan-types.ts';

/**
 * The files of a build context, sent by the client or fetched on its behalf. Symlinks and `..` never escape the
 * context.
 */
export interface ContextFiles {
  /**
   * Returns a local directory that contains at least these paths, their descendants, and any symlinks that they pass
   * through. Paths are relative and can contain `*`, `?` and `[..]`, and `.` selects everything. Files excluded by
   * .dockerignore may be missing. The directory does not change until `close`.
   */
  directory(paths: readonly string[], signal: AbortSignal): Promise<string>;
  /**
   * An identifier that is known before any file is fetched, such as a Git commit. Contexts with the same identity have
   * the same files.
   */
  readonly identity?: string;
  /**
   * Version of the files that `directory` last returned, or undefined if unknown. The same version means the same
   * files, across all builds.
   */
  readonly version?: string | undefined;
  close(): Promise<void>;
}

/** The source that `--build-context` or a linked bake target substitutes for a name. */
export type NamedContext =
  | Readonly<{ kind: 'files'; files: ContextFiles }>
  | Readonly<{ kind: 'image'; reference: string }>
  | Readonly<{ kind: 'built'; built: Built }>;

/**
 * Secrets and credentials that the client provides. If the client lacks one, the method returns undefined or throws
 * `not-found`.
 */
export interface ClientSecrets {
  secret(id: string, signal: AbortSignal): Promise<Uint8Array | undefined>;
  /** Returns the path of a local socket that forwards to the client's SSH agent. It stays open until the build ends. */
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
  /** The provenance mode. `max` includes the build arguments and the Dockerfile. */
  provenance: 'min' | 'max' | undefined;
  /** Whether to attach an SBOM that lists the image's packages. */
  sbom: boolean;
  builderId: string;
  /** Version control metadata reported by the client, such as `source` and `revision`. */
  vcs: Readonly<Record<string, string>> | undefined;
}>;

/** An OCI annotation for one document of a built image. */
export type Annotation = Readonly<{
  level: 'manifest' | 'manifest-descriptor' | 'index';
  /** The platform that the annotation applies to, or empty for all platforms. */
  platform: string;
  key: string;
  value: string;
}>;

/** A build request from either the classic build API or the BuildKit API. */
export type BuildRequest = Readonly<{
  /** The Dockerfile as the client sent it, in any common text encoding. `name` is used in messages. */
  dockerfile: Readonly<{ name: string; content: Uint8Array }>;
  /** Content of the applicable .dockerignore file, or empty if there is none. */
  ignore: string;
  /** The main context. Undefined if there is none, as with `docker build - < Dockerfile`. */
  context: ContextFiles | undefined;
  /** Named contexts, keyed by lowercase name. */
  namedContexts: ReadonlyMap<string, NamedContext>;
  target: string;
  /** Target platform, such as `linux/amd64`. Empty for the host's platform. */
  platform: string;
  /** The `--build-arg` values. Null means that the argument was given without a value. */
  args: Readonly<Record<string, string | null>>;
  labels: Readonly<Record<string, string>>;
  /** True to disable the cache for all stages, or the names of the stages to rebuild. */
  noCache: boolean | readonly string[];
  /** Whether to pull base images even if they are present locally. */
  pull: boolean;
  /** References of images and registry caches to import steps from. */
  cacheFrom: readonly string[];
  /** Caches that are stored on the client. */
  cacheStores?: readonly Readonly<{ name: string; source: ImageSource }>[];
  network: string;
  extraHosts: readonly Readonly<{ name: string; address: string }>[];
  hostname: string;
  limits: BuildLimits;
  squash: boolean;
  /** Whether `FROM` and `--from` accept the prefix of an image id. Only the classic builder does, as in Docker. */
  acceptsIdPrefixes?: boolean;
  /**
   * Whether the request only collects lint warnings. Warnings never fail it, and all stages are checked unless a target
   * is set.
   */
  isCheck?: boolean;
  /** Whether only files are exported (`-o DIR`), so layers are not created in advance. */
  isForFiles?: boolean;
  /** Whether to clamp timestamps in the new layers to `SOURCE_DATE_EPOCH` (`rewrite-timestamp`). */
  rewritesTimes?: boolean;
  /** The attestations to store with the image, or undefined for none. */
  attest?: AttestRequest | undefined;
  /** Set if the client lacks the hosts permission. See `confinement.ts`. */
  owner?: string | undefined;
  client: ClientSecrets;
}>;

/**
 * A progress event. Events are delivered in order. A vertex is one line of the client's display, and a later event with
 * the same id updates it.
 */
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
      /** Identifies the transfer, for example by a layer digest. */
      id: string;
      name: string;
      current: number;
      total: number;
      startedMs: number;
      completedMs?: number;
    }>
  | Readonly<{ kind: 'warning'; vertex: string; message: string; line?: number }>;

export type Vertex = Readonly<{
  /** Id of the vertex, which is a digest of the form `sha256:...`. */
  id: string;
  inputs: readonly string[];
  /** Progress title, such as `[build 2/5] RUN make`. */
  name: string;
  startedMs?: number;
  completedMs?: number;
  isCached?: boolean;
  error?: string;
  /**
   * Data for the `Step 2/5 : ...` output. Set for instructions of the target stage and the stages that it depends on.
   */
  instruction?: Readonly<{
    number: number;
    count: number;
    text: string;
    /** Digest of the build state after this instruction. Set when it has completed. */
    result?: string;
  }>;
}>;

/** The SLSA provenance of an image, without the values of build arguments. */
export type Origin = Readonly<{ platform: string; type: string; predicate: object }>;

/** A finished build. Its files are kept until it is closed. */
export interface Built {
  readonly config: RawImageConfig;
  readonly platform: string;
  /**
   * Stores the build as a runnable local image under these names. Without names, the image is only addressable by id.
   */
  store(
    names: NewNames,
    onEvent: (event: BuildEvent) => void,
    signal: AbortSignal,
    annotations?: readonly Annotation[],
  ): Promise<Readonly<{ imageId: string; manifestDigest: string }>>;
  /**
   * Exports the layers of the steps as a cache for other builds. With `all`, includes steps that are not part of the
   * image.
   */
  shareSteps(to: LayersTarget, all: boolean, signal: AbortSignal): Promise<Descriptor>;
  /** Returns the provenance for each platform. */
  origins(signal: AbortSignal): Promise<readonly Origin[]>;
  /** Mounts the root file system read-only while `use` runs. */
  withRoot<T>(use: (directory: string) => Promise<T>): Promise<T>;
  close(): Promise<void>;
}

/** A build cache entry, as shown by `docker system df` and `docker buildx du`. */
export type CacheRecord = Readonly<{
  id: string;
  parents: readonly string[];
  kind: 'regular' | 'source.local' | 'exec.cachemount';
  description: string;
  isInUse: boolean;
  /** Whether an image also uses these files. */
  isShared: boolean;
  sizeBytes: number;
  createdMs: number;
  lastUsedMs: number | undefined;
  useCount: number;
}>;

export type PruneRequest = Readonly<{
  /** Whether to also remove entries that are shared with images. */
  all: boolean;
  /** Amount of cache to keep. */
  keepBytes?: number;
  /** Maximum amount of cache to keep. `keepBytes` takes precedence. */
  mostBytes?: number;
  /** Remove entries until this much disk space is free. `keepBytes` takes precedence. */
  freeBytes?: number;
  /** Only remove entries that have not been used since this time. */
  unusedSinceMs?: number;
  /** Docker's other prune filters: `id`, `parent`, `type`, `description`, `inuse`, `shared` and `private`. */
  filters: Readonly<Record<string, readonly string[]>>;
  /** Additional condition, for BuildKit's filter expressions. */
  matches?: (record: CacheRecord) => boolean;
}>;

/**
 * Builds images from Dockerfiles. Methods throw ShoalError, or `BuildError` if the error has a location in the
 * Dockerfile.
 */
export interface Builder {
  /** Runs a build. Independent steps run concurrently. Aborting stops them and leaves no partial results. */
  build(
    request: BuildRequest,
    onEvent: (event: BuildEvent) => void,
    signal: AbortSignal,
  ): Promise<Built>;
  /** Fetches the base images and returns the plan without running any step. */
  plan(
    request: BuildRequest,
    onEvent: (event: BuildEvent) => void,
    signal: AbortSignal,
  ): Promise<Plan>;
  /** Combines builds for different platforms into one multi-platform image. The caller must still close the parts. */
  join(parts: readonly Built[]): Built;
  usage(): Promise<readonly CacheRecord[]>;
  /** Prunes the cache and returns the removed entries. */
  prune(request: PruneRequest): Promise<readonly CacheRecord[]>;
}
