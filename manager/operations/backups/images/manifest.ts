import { isDigest, isSize, type StoredBlob } from '../../../../shared/backups/image-list.ts';
import { asString, jsonFields } from '../../../../shared/json/fields.ts';
import { arrayOf, objectWith } from '../../../../shared/json/shape.ts';

export type Content = Pick<StoredBlob, 'digest' | 'size'>;

/** `parts` are the manifests of an index, or the layers and the configuration of a manifest. */
export type ImageDocument = Content &
  Readonly<{ mediaType: string; isIndex: boolean; parts: readonly Content[] }>;

const areDescriptors = arrayOf(objectWith({ digest: isDigest, size: isSize }));

/** Returns the content that a manifest or index refers to. Throws if it is neither. */
export function parseImageDocument(digest: string, bytes: Uint8Array): ImageDocument {
  const { mediaType, manifests, layers, config } = jsonFields(new TextDecoder().decode(bytes));
  const isIndex = manifests !== undefined;
  const parts = isIndex ? manifests : Array.isArray(layers) && [...layers, config];
  if (!areDescriptors(parts)) throw new Error(`${digest} is not an image manifest`);
  return {
    digest,
    size: bytes.length,
    mediaType:
      asString(mediaType) || `application/vnd.oci.image.${isIndex ? 'index' : 'manifest'}.v1+json`,
    isIndex,
    parts: parts as Content[],
  };
}
