import type { FoundImage } from '../found-image.ts';
import type { Transfer } from '../transfers.ts';

/** A request for image content from one host to another. */
export type PeerRequest = Readonly<{
  /** A document is a manifest or an index. Documents are small, so they are served directly to every requester. */
  kind: 'blob' | 'document';
  digest: string;
  offset: number;
  /** Hosts that the requester has already tried without success. */
  failed: readonly string[];
  /** Whether the host can delay its response until the content arrives (long poll). */
  waits: boolean;
  /** Whether a manager node should search all nodes for the image. */
  searches: boolean;
}>;

export type PeerResponse =
  /** A client gets 0 as `sizeBytes` if the blob is compressed in transit. */
  | Readonly<{ kind: 'data'; from: number; sizeBytes: number; data: AsyncIterable<Uint8Array> }>
  /** The host is still receiving the image, and has received `reachedBytes` so far. */
  | Readonly<{ kind: 'wait'; reachedBytes: number }>
  | Readonly<{ kind: 'elsewhere'; peers: readonly string[] }>
  | Readonly<{ kind: 'none' }>;

/**
 * Sends requests to the host at `address` (host:port). Throws ShoalError if it is unreachable or rejects the request.
 */
export interface Peers {
  request(
    address: string,
    ticket: string,
    question: PeerRequest,
    signal: AbortSignal,
  ): Promise<PeerResponse>;
}

/**
 * The hosts that have an image, according to the managers. This is `ImageSources` with the ticket, which authorizes
 * reading the image, in its wire encoding.
 */
export type Located = Readonly<{
  ticket: string;
  holders: readonly string[];
  managers: readonly string[];
  puller: string;
  /** The names of nodes, unlike the addresses in the other fields. */
  downHolders?: readonly string[];
}>;

/** A signature from `agent/image/trust`. This module passes it between nodes without verifying it. */
export type PeerSignature = Readonly<{ payload: Uint8Array; signature: string }>;

/** Access to the other hosts that may have one task's image. */
export interface ImagePeers {
  readonly peers: Peers;
  /** Asks the managers where the image is. Returns undefined if none of them knows, or responds within `timeoutMs`. */
  locate(timeoutMs: number, signal: AbortSignal): Promise<Located | undefined>;
  /** Searches all nodes for the image. Undefined unless this node is a manager. */
  finder: Pick<Finder, 'known' | 'search'> | undefined;
  /** Returns the image's signatures from all nodes, or none if no manager responds. */
  signatures(digest: string, signal: AbortSignal): Promise<readonly PeerSignature[]>;
}

/** Locates images from a manager node, using the results of earlier lookups or by querying all nodes. */
export interface Finder {
  known(digest: string): readonly string[];
  search(digest: string, signal: AbortSignal): Promise<readonly string[]>;
  /** Returns the signatures of an image from all other nodes. */
  signatures(digest: string, signal: AbortSignal): Promise<readonly PeerSignature[]>;
}

/** This host's images as served to other nodes. */
export interface SharedImages {
  /** Returns the size of a blob if it is present and belongs to the image with the digest `image`. */
  sizeOf(image: string, digest: string): Promise<number | undefined>;
  read(digest: string, offset: number, signal: AbortSignal): AsyncIterable<Uint8Array>;
  transfer(image: string): Transfer | undefined;
  /** Looks up an image by name, hold or manifest digest, but not by image id. */
  named(name: string): Promise<FoundImage | undefined>;
}
