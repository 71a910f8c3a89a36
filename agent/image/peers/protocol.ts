import { asArray, asObject, asString } from '../../../shared/json/fields.ts';
import type { FoundImage } from '../found-image.ts';
import type { PeerSignature } from './types.ts';

// The image transfer protocol between nodes, which is HTTP/1.1 over mutual TLS. The leader also uses it for backups, so
// its paths are in `shared/rpc/image-protocol.ts`.
//
// `GET /v1/blobs/DIGEST` (with optional `Range`) and `GET /v1/documents/DIGEST` return one of these statuses:
// - 200 or 206 with the content
// - 202 with {"reachedBytes": N} if the host is still receiving it
// - 300 with {"peers": ["HOST:PORT"]} to refer the caller to other hosts
// - 404 if the host does not have it
//
// `GET /v1/names/NAME` returns a FoundImage. Only manager nodes can call it.
//
// `GET /v1/signatures/DIGEST` returns {"signatures": [...]}. A calling manager gets the host's own signatures. Other
// callers need a ticket for the image, and a manager node answers them with the signatures of all nodes.

/** The port on which the calling host serves images. */
export const PORT_HEADER = 'x-shoal-port';
/** A comma-separated list of hosts that the caller has already tried without success. */
export const FAILED_HEADER = 'x-shoal-failed';
/** Requests a long poll, so that the host waits for the content instead of responding immediately. */
export const WAIT_HEADER = 'x-shoal-wait';
/** Asks a manager node to search all nodes for the image. */
export const SEARCH_HEADER = 'x-shoal-search';
/**
 * The `Accept-Encoding` of a request for a blob. The layers of a built image are stored uncompressed, so a host compresses
 * them in transit. Hosts before 0.7.0 ignore the header.
 */
export const BLOB_ENCODING = 'zstd';

export const MAX_PEERS = 16;
export const MAX_RESPONSE_BYTES = 65_536;
/** Maximum size of the signatures of one image. This fits thousands of typical signatures. */
export const MAX_SIGNATURES_BYTES = 1_048_576;

/** Only IP addresses are accepted, so that a peer cannot trigger DNS lookups. */
const ADDRESS = /^(\[[0-9a-fA-F:.]{2,45}\]|\d{1,3}(\.\d{1,3}){3}):\d{1,5}$/;

export function isPeerAddress(value: unknown): value is string {
  return typeof value === 'string' && ADDRESS.test(value);
}

/** Parses the body of a 300 response and drops invalid addresses. */
export function peersIn(body: string): readonly string[] {
  const { peers } = parseBody(body);
  return Array.isArray(peers) ? peers.filter(isPeerAddress).slice(0, MAX_PEERS) : [];
}

/** Parses the body of a 202 response. */
export function reachedIn(body: string): number {
  const { reachedBytes } = parseBody(body);
  return Number.isSafeInteger(reachedBytes) ? Math.max(0, reachedBytes as number) : 0;
}

export function foundImageIn(body: string): FoundImage | undefined {
  const { digest, mediaType, sizeBytes, architecture, os, createdAt, isPulled, volumes } =
    parseBody(body);
  if (!/^sha256:[0-9a-f]{64}$/.test(asString(digest)) || !Number.isSafeInteger(sizeBytes)) {
    return undefined;
  }
  return {
    digest: asString(digest),
    mediaType: asString(mediaType),
    sizeBytes: sizeBytes as number,
    architecture: asString(architecture),
    os: asString(os),
    createdAt: asString(createdAt),
    isPulled: isPulled === true,
    volumes: asArray(volumes).map((each) => asString(each)),
  };
}

export function signaturesIn(body: string): readonly PeerSignature[] {
  const { signatures } = parseBody(body);
  if (!Array.isArray(signatures)) return [];
  return signatures.map(asObject).map(({ payload, signature }) => ({
    payload: Buffer.from(asString(payload), 'base64'),
    signature: asString(signature),
  }));
}

/** Returns a response body with as many signatures as fit in the size limit. */
export function signaturesBody(all: readonly PeerSignature[]): object {
  let length = 0;
  const signatures = all
    .map(({ payload, signature }) => ({
      payload: Buffer.from(payload).toString('base64'),
      signature,
    }))
    .filter((each) => {
      length += JSON.stringify(each).length + 1;
      return length < MAX_SIGNATURES_BYTES - 64;
    });
  return { signatures };
}

function parseBody(body: string): Readonly<Record<string, unknown>> {
  try {
    return asObject(JSON.parse(body));
  } catch {
    return {};
  }
}
