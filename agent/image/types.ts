import type { Healthcheck } from '../../shared/gen/shoal/v1/objects.ts';
import type { Descriptor, Platform } from './descriptor.ts';
import type { FoundImage } from './found-image.ts';
import type { ImageNeighbours } from './peers/types.ts';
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
  /** Digest of its configuration, `sha256:...`: what Docker calls the image id. */
  id: string;
  /** Of one that was committed here: the image of its container. */
  parent?: string;
  /** `repository:tag` names it has here, in familiar form (`web:1`, not `docker.io/library/web:1`). */
  tags: readonly string[];
  /** `repository@sha256:...` names. */
  repoDigests: readonly string[];
  /** Built, loaded, imported or committed here under one of its names, or without a name: no registry need have it. */
  isMadeHere: boolean;
  architecture: string;
  /** Of the architecture, as `v7`. */
  variant?: string;
  os: string;
  createdAt: string;
  author: string;
  /** Of all layers. */
  sizeBytes: number;
  /** Digests of the uncompressed layers. */
  diffIds: readonly string[];
  /** Bytes of each layer unpacked, in their order; of an image that is not unpacked yet, of its blobs. */
  layerBytes: readonly number[];
  /** Chain id of all layers: the parent snapshot of a container; empty for an image without layers. */
  chainId: string;
  /** Descriptor digest of the manifest or index that names it. */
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

/** By which a server knows whether what a URL leads to has changed. */
export type UrlVersion = Readonly<{ etag?: string; lastModified?: string }>;
export type DownloadedUrl = Readonly<{ version: UrlVersion; data: AsyncIterable<Uint8Array> }>;

/** What a registry has after a push. */
export type PushedImage = Readonly<{
  mediaType: string;
  digest: string;
  sizeBytes: number;
  /** The index that the image is known by here, when not all that it names is here. */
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

/** A container that was made from an image. */
export type ImageUser = Readonly<{ id: string; isRunning: boolean }>;

export type RemovedImage = Readonly<{ untagged?: string; deleted?: string }>;

export type CommitOptions = Readonly<{
  /** The container's id, which is that of its snapshot, and the id of its image. */
  containerId: string;
  imageId: string;
  /** Complete: nothing of the image's own configuration is added. */
  config: RawImageConfig;
  reference: string | undefined;
  author: string;
  comment: string;
  /** What the container ran, for the history. */
  createdBy: string;
  signal: AbortSignal;
}>;

/**
 * Images of this host. Errors are ShoalError: `not-found` ("No such image: x:tag"; for pulls: "manifest
 * for x:tag not found", "pull access denied for x, ..."), `unauthenticated` when a registry refuses the credentials,
 * `invalid-argument` for references, `failed-precondition` for images in use, `unavailable` when a registry cannot be
 * reached.
 */
export interface Images {
  list(): Promise<readonly Image[]>;
  /** By id, unique id prefix (with or without `sha256:`), or reference in any form. */
  get(nameOrId: string): Promise<Image>;
  /**
   * The image if it is here, else pulled. With a digest in the name that digest and no other: `neighbours` may have it,
   * and are asked before the registry.
   */
  ensure(
    reference: string,
    auth: RegistryAuth | undefined,
    signal: AbortSignal,
    neighbours?: ImageNeighbours,
  ): Promise<Image>;
  /** Returns the index behind a name or id, or undefined if the image has a single manifest. */
  index(nameOrId: string): Promise<ImageIndex | undefined>;
  /** What a name, and no id, stands for on this host. */
  named(name: string): Promise<FoundImage | undefined>;
  pull(
    reference: string,
    options: {
      auth?: RegistryAuth;
      platform?: string;
      onProgress: (line: ImageProgress) => void;
      signal: AbortSignal;
    },
  ): Promise<Image>;
  /** Sends one tag to the registry of its name. `not-found` in Docker's words when it is not here. */
  push(
    reference: string,
    options: {
      auth?: RegistryAuth;
      platform?: string;
      /** Creates no tag in the registry. */
      byDigest?: boolean;
      /** Allows plain HTTP and untrusted certificates. The host's own credentials are then not sent. */
      isInsecure?: boolean;
      onProgress: (line: ImageProgress) => void;
      signal: AbortSignal;
    },
  ): Promise<PushedImage>;
  /** `docker search`, by the registry that `term` begins with, else Docker Hub. */
  search(
    term: string,
    limit: number,
    auth: RegistryAuth | undefined,
    signal: AbortSignal,
  ): Promise<readonly FoundRepository[]>;
  /** `docker load`: docker-archive or OCI layout tar, plain or compressed. Returns the names (or ids) loaded. */
  load(
    tar: AsyncIterable<Uint8Array>,
    signal: AbortSignal,
    platform?: Platform,
  ): Promise<readonly string[]>;
  /** `docker import`: a root file system tar becomes a one-layer image. */
  import(
    tar: AsyncIterable<Uint8Array>,
    options: {
      reference: string | undefined;
      message: string;
      config: RawImageConfig;
      /** Left out: this host's. */
      platform?: string;
      signal: AbortSignal;
    },
  ): Promise<Image>;
  /** `docker commit`: an image of a container's files, as they are now, over those of its image. */
  commit(options: CommitOptions): Promise<Image>;
  /** A file of the web, by the proxies that registries are reached by. Throws `unavailable` when it does not come. */
  download(url: string, signal: AbortSignal): AsyncIterable<Uint8Array>;
  /** `docker save`: a docker-archive tar. `tags` are written into it in place of those that the images have here. */
  save(
    names: readonly string[],
    signal: AbortSignal,
    tags?: readonly string[],
    platform?: Platform,
  ): AsyncIterable<Uint8Array>;
  tag(source: string, reference: string): Promise<void>;
  /** `inUse` tells by which container an image is used, a running one first. */
  remove(
    name: string,
    options: { force: boolean; inUse: (imageId: string) => ImageUser | undefined },
  ): Promise<readonly RemovedImage[]>;
  /** All tags of a repository in its registry, for `docker pull -a`. */
  tags(
    repository: string,
    auth: RegistryAuth | undefined,
    signal: AbortSignal,
  ): Promise<readonly string[]>;
  /** Whether the registry at `address` (as `docker login` gives it) accepts these credentials. */
  login(address: string, auth: RegistryAuth, signal: AbortSignal): Promise<boolean>;
  /** The manifest digest and platforms of a name in its registry, for `GET /distribution/{name}/json`. */
  resolve(
    reference: string,
    auth: RegistryAuth | undefined,
    signal: AbortSignal,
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
  /** Undefined for an attestation, and if the content is missing. */
  image: Image | undefined;
}>;

export type ImageIndex = Readonly<{ descriptor: Descriptor; variants: readonly ImageVariant[] }>;
