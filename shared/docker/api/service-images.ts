// The routes with which clients build and upload the images of services. Docker has no equivalent.

export const MISSING_PATH = '/service-images/missing';
export const CHUNKS_PATH = '/service-images/chunks';
/** Status of a chunk upload that does not fit in the cache. The client can still send the context as an archive. */
export const CHUNKS_FULL_STATUS = 507;
export const BUILD_PATH = '/service-images/build';
export const LOAD_PATH = '/service-images/load';

/** The number of further repositories that one request for `BUILD_PATH` can name. */
export const MAX_ALSO = 32;

/** The parameters that name the image of `BUILD_PATH` and `LOAD_PATH`. */
export type ServiceImageQuery = Readonly<{ repo: string; disposable?: '1' }>;

/** The diff IDs of layers and the digests of context chunks that a client asks for, or that the host lacks. */
export type ContentListJson = Readonly<{ Layers: readonly string[]; Chunks: readonly string[] }>;

/** The response of `MISSING_PATH`. */
export type MissingContentJson = ContentListJson &
  Readonly<{
    /** Builds accept `Secrets`, `Contexts` and `NoCacheStages`. Clients of version 0.7.0 require this field. */
    BuildInputs: true;
  }>;

/**
 * A build context that consists of stored chunks. The chunks of `Index` form one `ContextEntry` per line. The chunks of
 * `Data` form the contents of the files in the same order.
 */
export type ChunkedContextJson = Readonly<{ Index: readonly string[]; Data: readonly string[] }>;

/** The optional fields that accompany the `ChunkedContextJson` of a build. */
export type BuildInputsJson = Readonly<{
  /** The content of each secret in base64, by ID. */
  Secrets: Readonly<Record<string, string>>;
  /** The additional contexts by name. `URL` can also be `docker-image://IMAGE`. */
  Contexts: Readonly<Record<string, ChunkedContextJson | Readonly<{ URL: string }>>>;
  NoCacheStages: readonly string[];
}>;

/** The tar header of a file in a build context. `mtime` is in seconds. */
export type ContextEntry = readonly [
  name: string,
  type: 'file' | 'directory' | 'symlink',
  mode: number,
  mtime: number,
  size: number,
  linkname: string,
];

export const MAX_CHUNK_BYTES = 128 * 1024;
/** Maximum number of chunks in a context, so that their digests fit into a JSON request. */
export const MAX_CHUNKS = 50_000;

/** Name of the image configuration in the archive of `LOAD_PATH`. The other files are layers, and can have any name. */
export const CONFIG_FILE = 'config.json';

/** A built or uploaded image. `Reference` has a tag and a digest, and `Also` has one for each parameter `also` of a build. */
export type ServiceImageJson = Readonly<{
  ID: string;
  /** The name of the image, with a tag and a digest. */
  Reference: string;
  Also?: readonly string[];
}>;
