import { ShoalError } from '../../../shared/errors.ts';
import { isObject } from '../../../shared/json/fields.ts';
import { SIGNATURE_TYPE } from '../../../shared/model/image/simple-signing.ts';
import {
  type Descriptor,
  isIndexDocument,
  OCI_CONFIG,
  OCI_MANIFEST,
  parseManifest,
} from '../manifest.ts';

/** An image signature, consisting of the signed payload and the signature in cosign's encoding (base64-encoded DER). */
export type Signature = Readonly<{ payload: Uint8Array; signature: string }>;

/** Maximum number of signatures per image. Adding more fails, and any extra signatures in a registry are ignored. */
export const MAX_SIGNATURES = 64;
export const MAX_PAYLOAD_BYTES = 65_536;
const MAX_SIGNATURE_LENGTH = 1_024;

const PAYLOAD_TYPE = 'application/vnd.dev.cosign.simplesigning.v1+json';
const ANNOTATION = 'dev.cosignproject.cosign/signature';

/** Returns the tag under which the signatures of an image are stored in its repository. */
export function signatureTag(digest: string): string {
  return `${digest.replace(':', '-')}.sig`;
}

/** Returns the image digest that a payload signs, or undefined if it is not a valid signature payload. */
export function signedDigest(payload: Uint8Array): string | undefined {
  let parsed: unknown;
  try {
    parsed = JSON.parse(new TextDecoder('utf-8', { fatal: true }).decode(payload));
  } catch {
    return undefined;
  }
  const critical = isObject(parsed) ? parsed.critical : undefined;
  if (!isObject(critical) || critical.type !== SIGNATURE_TYPE || !isObject(critical.image)) {
    return undefined;
  }
  const digest = critical.image['docker-manifest-digest'];
  return typeof digest === 'string' && /^sha256:[0-9a-f]{64}$/.test(digest) ? digest : undefined;
}

/** Throws `invalid-argument` unless the signature is well formed and refers to this digest. */
export function checkSignature({ payload, signature }: Signature, digest: string): void {
  if (payload.length > MAX_PAYLOAD_BYTES || signedDigest(payload) !== digest) {
    throw new ShoalError('invalid-argument', `the signed payload does not match digest ${digest}`);
  }
  const isBase64 = /^[A-Za-z0-9+/]+={0,2}$/.test(signature);
  if (!isBase64 || signature.length > MAX_SIGNATURE_LENGTH) {
    throw new ShoalError('invalid-argument', 'the signature is not valid base64');
  }
}

/** A payload layer of a signature manifest, with its signature. */
export type SignatureLayer = Readonly<{ layer: Descriptor; signature: string }>;

/** Returns the usable signature layers of a signature manifest. */
export function signatureLayers(manifest: Uint8Array): readonly SignatureLayer[] {
  return layersOf(manifest).flatMap((layer) => {
    const signature: unknown = layer.annotations?.[ANNOTATION];
    const isUsable = layer.mediaType === PAYLOAD_TYPE && layer.size <= MAX_PAYLOAD_BYTES;
    return isUsable && typeof signature === 'string' ? [{ layer, signature }] : [];
  });
}

type Document = Readonly<{ descriptor: Descriptor; bytes: Uint8Array }>;

/**
 * Returns the signature manifest `before` with one signature added, and the new blobs. Existing layers are preserved
 * exactly, because other tools annotate them with certificates and receipts.
 */
export function withSignature(
  before: Uint8Array | undefined,
  { payload, signature }: Signature,
  sha256: (data: Uint8Array) => string,
): Readonly<{ payload: Document; config: Document; manifest: Uint8Array }> {
  const document = (mediaType: string, bytes: Uint8Array): Document => ({
    descriptor: { mediaType, digest: sha256(bytes), size: bytes.length },
    bytes,
  });
  const added = document(PAYLOAD_TYPE, payload);
  const layers = [
    ...(before === undefined ? [] : layersOf(before)),
    { ...added.descriptor, annotations: { [ANNOTATION]: signature } },
  ];
  if (layers.length > MAX_SIGNATURES) {
    throw new ShoalError(
      'resource-exhausted',
      `the image already has the maximum of ${MAX_SIGNATURES} signatures: remove its signature tag first`,
    );
  }
  const created = '0001-01-01T00:00:00Z'; // A fixed time keeps the manifest reproducible.
  const config = document(
    OCI_CONFIG,
    json({
      architecture: '',
      created,
      history: layers.map(() => ({ created })),
      os: '',
      rootfs: { type: 'layers', diff_ids: layers.map(({ digest }) => digest) },
      config: {},
    }),
  );
  const manifest = json({
    schemaVersion: 2,
    mediaType: OCI_MANIFEST,
    config: config.descriptor,
    layers,
  });
  return { payload: added, config, manifest };
}

function layersOf(manifest: Uint8Array): readonly Descriptor[] {
  const document = parseManifest(manifest);
  return isIndexDocument(document) ? [] : document.layers;
}

function json(value: unknown): Uint8Array {
  return new TextEncoder().encode(JSON.stringify(value));
}
