import type { Descriptor } from './manifest.ts';
import type { RegistryAuth } from './types.ts';

export type FetchedManifest = Readonly<{ descriptor: Descriptor; bytes: Buffer }>;

export type BlobData = Readonly<{
  /** The offset in the blob at which `data` starts. It can be earlier than the requested offset. */
  from: number;
  data: AsyncIterable<Uint8Array>;
  /**
   * Call this if the blob's data is corrupt or truncated, so that the next request goes to another mirror, host or
   * registry. Undefined if there is no other source.
   */
  giveUp?: (() => void) | undefined;
}>;

/** The source of a pull, such as a registry or other nodes. */
export interface ImageSource {
  /** Returns the manifest or index that the reference points to. It is verified if the reference has a digest. */
  top(signal: AbortSignal): Promise<FetchedManifest>;
  manifest(digest: string, signal: AbortSignal): Promise<FetchedManifest>;
  blob(digest: string, offset: number, signal: AbortSignal): Promise<BlobData>;
}

export type BlobSource = Readonly<{
  /** Another repository on the same registry that has the blob, so that it can be mounted instead of uploaded. */
  mountFrom: string | undefined;
  read: (offset: number) => AsyncIterable<Uint8Array>;
  onOffset: (bytes: number) => void;
  signal: AbortSignal;
}>;

/** A destination for blobs and manifests, such as a registry repository or a directory on the client. */
export interface BlobTarget {
  has(digest: string, signal: AbortSignal): Promise<boolean>;
  /** Uploads a blob. Returns true if it was mounted instead. */
  upload(blob: Descriptor, source: BlobSource): Promise<boolean>;
  /** Uploads a manifest. Its blobs must already be uploaded. */
  putManifest(
    tagOrDigest: string,
    mediaType: string,
    bytes: Uint8Array,
    signal: AbortSignal,
  ): Promise<void>;
}

/** Layers that belong to no image, such as a build cache, with a configuration document that describes them. */
export type LooseLayers = Readonly<{
  layers: readonly Descriptor[];
  config: Readonly<{ mediaType: string; bytes: Uint8Array }>;
}>;

/** The destination for layers that belong to no image. It is a registry reference or a custom `BlobTarget`. */
export type LayersTarget =
  | Readonly<{ reference: string; auth: RegistryAuth | undefined }>
  | BlobTarget;
