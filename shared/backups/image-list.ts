// An image list describes the images and shipped files of one backup of the cluster's state. Each entry is one
// encrypted JSON message. The content itself is in blob files, which all backups of the cluster share.

import { parseJson } from '../json/fields.ts';
import { arrayOf, isString, objectWith, type Shape } from '../json/shape.ts';
import { damaged } from './format.ts';

/** `digest` and `size` describe the content. `id` is part of the file's name, and `key` decrypts the file. */
export type StoredBlob = Readonly<{ digest: string; size: number; id: string; key: string }>;

export type StoredImage = Readonly<{
  kind: 'image';
  /** The reference in the spec of a service. */
  name: string;
  /** The tags under which the services use the image. */
  tags: readonly string[];
  /** The digest and media type of the manifest or index. */
  digest: string;
  mediaType: string;
  /** All manifests, configurations and layers. */
  blobs: readonly StoredBlob[];
  /** `payload` is in base64. */
  signatures: readonly Readonly<{ payload: string; signature: string }>[];
}>;

/** The archive of shipped files that belongs to the secret `name`. It is the only item of `blobs`. */
export type StoredFiles = Readonly<{ kind: 'shipped'; name: string; blobs: readonly StoredBlob[] }>;

/** An image or archive that could not be stored. `name` includes its kind. */
export type MissingEntry = Readonly<{ kind: 'missing'; name: string; error: string }>;

export type StoredEntry = StoredImage | StoredFiles;
export type ListEntry = StoredEntry | MissingEntry;

const matches =
  (pattern: RegExp): Shape =>
  (json) =>
    typeof json === 'string' && pattern.test(json);

export const isDigest = matches(/^sha256:[0-9a-f]{64}$/);
export const isSize: Shape = (json) => Number.isSafeInteger(json) && Number(json) >= 0;
export const isBlobId = matches(/^[0-9a-f]{32}$/);

const blobs = arrayOf(objectWith({ digest: isDigest, size: isSize, id: isBlobId, key: isString }));
const SHAPES = [
  objectWith({
    kind: matches(/^image$/),
    name: isString,
    tags: arrayOf(isString),
    digest: isDigest,
    mediaType: isString,
    blobs,
    signatures: arrayOf(objectWith({ payload: isString, signature: isString })),
  }),
  objectWith({ kind: matches(/^shipped$/), name: isString, blobs }),
  objectWith({ kind: matches(/^missing$/), name: isString, error: isString }),
];

/** Throws a BackupFileError if the message is not an entry. */
export function parseListEntry(message: Uint8Array): ListEntry {
  const json = parseJson(new TextDecoder().decode(message));
  if (!SHAPES.some((shape) => shape(json))) throw damaged('the image list has an unknown entry');
  return json as ListEntry;
}

export function storedEntries(entries: readonly ListEntry[]): StoredEntry[] {
  return entries.filter((entry) => entry.kind !== 'missing');
}

/** Returns each blob of the entries once. */
export function distinctBlobs(entries: readonly ListEntry[]): StoredBlob[] {
  const all = storedEntries(entries).flatMap((entry) => entry.blobs);
  return [...new Map(all.map((blob) => [blob.id, blob])).values()];
}

/** Returns the name of an entry for messages. */
export function entryTitle({ kind, name }: Pick<ListEntry, 'kind' | 'name'>): string {
  return { image: `image ${name}`, shipped: `shipped files ${name}`, missing: name }[kind];
}
