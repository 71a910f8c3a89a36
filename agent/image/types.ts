import type { Healthcheck } from '../../shared/gen/shoal/v1/objects.ts';
import type { Descriptor, Platform } from './descriptor.ts';
import type { FoundImage } from './found-image.ts';
import type { ImagePeers } from './peers/types.ts';
import type { RawImageConfig } from './raw-config.ts';

/** The parts of an OCI image configuration that a container needs. */
export type ImageConfig = Readonly<{
  env: readonly string[];
  entrypoint: readonly string[];
  cmd: readonly string[];
  workingDir: string;
  user: string;
  exposedPorts: readonly string[];
  volumes: readonly string[];
  labels: Readonly<Record<string, string>>;
  stopSignal: string;
  healthcheck: Healthcheck | undefined;
  shell?: readonly string[];
  onBuild?: readonly string[];
  argsEscaped?: boolean;
}>;

/** An image that is unpacked on this host. */
export type Image = Readonly<{
  /** The image id, which is the `sha256:...` digest of the configuration. */
  id: string;
  /** For a committed image, the id of the container's image. */
  parent?: string;
  /** The local `repository:tag` names in short form (`web:1`, not `docker.io/library/web:1`). */
  tags: readonly string[];
  /** `repository@sha256:...` names. */
  repoDigests: readonly string[];
  /**
   * Whether the image is untagged or has a name that was built, loaded, imported or committed locally. Such an image
   * may not exist in any registry.
   */
  isLocallyCreated: boolean;
  /** Set if a service's current or previous spec, or a retained release, names the image. Such an image cannot be deleted. */
  isHeld?: true;
  architecture: string;
  /** The architecture variant, such as `v7`. */
  variant?: string;
  os: string;
  createdAt: string;
  author: string;
  /** Total size of all layers. */
  sizeBytes: number;
  /** Digests of the uncompressed layers. */
  diffIds: readonly string[];
  /** The unpacked size of each layer, in order, or the blob sizes if the image is not unpacked yet. */
  layerBytes: readonly number[];
  /** The chain ID of the top layer, which is the parent snapshot for containers. Empty if the image has no layers. */
  chainId: string;
  /** Digest of the image's manifest or index. */
  targetDigest: string;
  history: readonly Readonly<{
    createdAt: string;
    createdBy: string;
    emptyLayer: boolean;
    comment: string;
  }>[];
  config: ImageConfig;
}>;

/** One line of a pull or load, as `docker pull` shows it. */
export type ImageProgress = Readonly<{
  id?: string;
  status: string;
  current?: number;
  total?: number;
}>;

/** The HTTP validators for a conditional request. */
export type UrlVersion = Readonly<{ etag?: string; lastModified?: string }>;
export type DownloadedUrl = Readonly<{ version: UrlVersion; data: AsyncIterable<Uint8Array> }>;

/** The manifest or index that a push stored in the registry. */
export type PushedImage = Readonly<{
  mediaType: string;
  digest: string;
  sizeBytes: number;
  /** The local multi-platform index, if only one of its platforms was pushed. */
  partOf?: PushedImage;
}>;

/** A repository as a registry's search describes it. */
export type FoundRepository = Readonly<{
  name: string;
  description: string;
  stars: number;
  isOfficial: boolean;
  isAutomated: boolean;
}>;

export type RegistryAuth = Readonly<{
  username: string;
  password: string;
  /** An OAuth2 refresh token, which the registry's token server exchanges for a bearer token. */
  identityToken: string;
  /** A bearer token that is sent to the registry as it is. */
  registryToken?: string;
  /** The registry that the credentials belong to, as the client wrote it. No other registry receives them. */
  serverAddress?: string;
}>;

/** A container that uses an image. */
export type ImageUser = Readonly<{ id: string; isRunning: boolean }>;

/** The ID of an image, and the name under which it is stored. */
export type StoredImage = Readonly<{ id: string; name: string }>;

/** Describes the name of a service's image. The tag is derived from the image's ID. */
export type ServiceImageName = Readonly<{
  repository: string;
  /** Whether the image is removed automatically when the cluster no longer needs it. */
  isDisposable: boolean;
}>;

/** The name of a service's image. `also` has the repositories of further services with the same image. */
export type ServiceImageNames = ServiceImageName & Readonly<{ also?: readonly string[] }>;

/** The names for a built image, which are either references or the names of services' images. */
export type NewNames = readonly string[] | ServiceImageNames;

export type RemovedImage = Readonly<{ untagged?: string; deleted?: string }>;

export type CommitOptions = Readonly<{
  /** The container's id, which is also the key of its snapshot. `imageId` is the container's image. */
  containerId: string;
  imageId: string;
  /** The complete configuration. Nothing is inherited from the parent image's configuration. */
  config: RawImageConfig;
  reference: string | undefined;
  author: string;
  comment: string;
  /** The container's command, for the history entry. */
  createdBy: string;
  signal: AbortSignal;
}>;

/**
 * Manages this host's images. Methods throw ShoalError with these codes:
 * - `not-found` with "No such image: x:tag", or for pulls "manifest for x:tag not found" or "pull access denied for x,
 *   ..."
 * - `unauthenticated` if a registry rejects the credentials
 * - `invalid-argument` for an invalid reference
 * - `failed-precondition` if the image is in use
 * - `unavailable` if a registry is unreachable
 */
export interface Images {
  list(): Promise<readonly Image[]>;
  /** Looks up an image by id, unique id prefix (with or without `sha256:`) or reference. */
  get(nameOrId: string): Promise<Image>;
  /**
   * Returns the local image, pulling it if necessary. If the reference has a digest, only that digest matches, and
   * `peers` are tried before the registry. `peers` is set for the image of a service, which matches even if the image
   * has lost that name.
   */
  ensure(
    reference: string,
    auth: RegistryAuth | undefined,
    signal: AbortSignal,
    peers?: ImagePeers,
  ): Promise<Image>;
  /** Returns the index behind a name or id, or undefined if the image has a single manifest. */
  index(nameOrId: string): Promise<ImageIndex | undefined>;
  /** Looks up a local image by name or manifest digest, but not by image id. */
  named(name: string): Promise<FoundImage | undefined>;
  /** Reports whether a service's image was built or loaded on a node, and not pulled from a registry. */
  isUnpublished(digest: string): Promise<boolean>;
  /** Records that a deployment with these manifest digests has been submitted. Its images then no longer wait for it. */
  submitted(digests: readonly string[]): Promise<void>;
  pull(
    reference: string,
    options: {
      auth?: RegistryAuth;
      platform?: string;
      /** Whether the pull fails before the disk becomes too full. */
      keepsFreeSpace?: boolean;
      onProgress: (line: ImageProgress) => void;
      signal: AbortSignal;
    },
  ): Promise<Image>;
  /** Pushes one tag to its registry. Throws `not-found` with Docker's message if the tag does not exist locally. */
  push(
    reference: string,
    options: {
      auth?: RegistryAuth;
      platform?: string;
      /** Pushes the image by digest only, without creating a tag in the registry. */
      byDigest?: boolean;
      /** Allows plain HTTP and untrusted certificates. The host's own credentials are then not sent. */
      isInsecure?: boolean;
      onProgress: (line: ImageProgress) => void;
      signal: AbortSignal;
    },
  ): Promise<PushedImage>;
  /** Implements `docker search` on the registry that `term` starts with, or on Docker Hub by default. */
  search(
    term: string,
    limit: number,
    auth: RegistryAuth | undefined,
    signal: AbortSignal,
  ): Promise<readonly FoundRepository[]>;
  /**
   * Implements `docker load` for a docker-archive or OCI layout, which may be compressed. Returns the loaded names, or
   * ids for untagged images.
   */
  load(
    tar: AsyncIterable<Uint8Array>,
    signal: AbortSignal,
    platform?: Platform,
  ): Promise<readonly string[]>;
  /** Returns the diff IDs whose layers `upload` needs. Without an owner, the layers of all images count as stored. */
  missingLayers(diffIds: readonly string[], owner: string | undefined): Promise<readonly string[]>;
  /** Stores the image of a service from an archive that omits the layers that are already stored. */
  upload(
    tar: AsyncIterable<Uint8Array>,
    name: ServiceImageName,
    owner: string | undefined,
    signal: AbortSignal,
  ): Promise<StoredImage>;
  /** Implements `docker import`, which creates a single-layer image from a root file system archive. */
  import(
    tar: AsyncIterable<Uint8Array>,
    options: {
      reference: string | undefined;
      message: string;
      config: RawImageConfig;
      /** The platform of the imported image. Defaults to the host's platform. */
      platform?: string;
      signal: AbortSignal;
    },
  ): Promise<Image>;
  /** Implements `docker commit`, which adds a container's current changes as a layer on top of its image. */
  commit(options: CommitOptions): Promise<Image>;
  /** Downloads a URL through the same proxies as registry requests. Throws `unavailable` on failure. */
  download(url: string, signal: AbortSignal): AsyncIterable<Uint8Array>;
  /** Implements `docker save`. If `tags` is given, it replaces the images' local tags in the archive. */
  save(
    names: readonly string[],
    signal: AbortSignal,
    tags?: readonly string[],
    platform?: Platform,
  ): AsyncIterable<Uint8Array>;
  tag(source: string, reference: string): Promise<void>;
  /** Removes a name or an image. `inUse` returns a container that uses the image, preferring a running one. */
  remove(
    name: string,
    options: { force: boolean; inUse: (imageId: string) => ImageUser | undefined },
  ): Promise<readonly RemovedImage[]>;
  /** Lists all tags of a repository in its registry, for `docker pull -a`. */
  tags(
    repository: string,
    auth: RegistryAuth | undefined,
    signal: AbortSignal,
  ): Promise<readonly string[]>;
  /** Reports whether the registry at `address`, as given to `docker login`, accepts these credentials. */
  login(address: string, auth: RegistryAuth, signal: AbortSignal): Promise<boolean>;
  /** Returns the paths that an image in a registry declares with `VOLUME`. It downloads no layers. */
  declaredVolumes(
    reference: string,
    auth: RegistryAuth | undefined,
    signal: AbortSignal,
  ): Promise<readonly string[]>;
  /**
   * Returns the digest of a tag in its registry, or undefined if the tag has no other image for this host's platform than
   * `digest` has. It downloads manifests only if the tag has moved.
   */
  newerDigest(
    tag: string,
    digest: string,
    auth: RegistryAuth | undefined,
    signal: AbortSignal,
  ): Promise<string | undefined>;
  /**
   * Returns the manifest digest and platforms of a reference in its registry, for `GET /distribution/{name}/json`.
   * `isDigestOnly` omits the platforms, so that a HEAD request is enough.
   */
  resolve(
    reference: string,
    auth: RegistryAuth | undefined,
    signal: AbortSignal,
    options?: Readonly<{ isDigestOnly?: boolean }>,
  ): Promise<
    Readonly<{
      mediaType: string;
      digest: string;
      sizeBytes: number;
      platforms: readonly Readonly<{ architecture: string; os: string }>[];
    }>
  >;
}

/** One manifest of an index: the image for a platform, or an attestation. */
export type ImageVariant = Readonly<{
  descriptor: Descriptor;
  /** Size of the manifest, configuration and layers. Undefined if this host lacks any of them. */
  contentBytes: number | undefined;
  /**
   * The local image for this platform. Undefined for an attestation manifest, and if the image's content is missing.
   */
  image: Image | undefined;
}>;

export type ImageIndex = Readonly<{ descriptor: Descriptor; variants: readonly ImageVariant[] }>;
