import { pipeline } from 'node:stream/promises';
import { type Pack, pack } from 'tar-stream';
import {
  distinctBlobs,
  type StoredBlob,
  type StoredImage,
} from '../../../shared/backups/image-list.ts';

type Read = (blob: StoredBlob) => AsyncIterable<Uint8Array>;

/** Streams a tar archive with an OCI layout. Loading it keeps the digests of the images, and sets no tags. */
export async function* imageLayout(
  images: readonly StoredImage[],
  read: Read,
): AsyncGenerator<Uint8Array> {
  const tar = pack();
  let failure: unknown;
  const filling = fill(tar, images, read).catch((error: Error) => {
    failure = error;
    tar.destroy(error);
  });
  try {
    yield* tar as AsyncIterable<Buffer>;
  } catch (error) {
    // The archive can report the entry that was destroyed before the reason is known.
    await filling;
    throw failure ?? error;
  } finally {
    tar.destroy();
  }
}

async function fill(tar: Pack, images: readonly StoredImage[], read: Read): Promise<void> {
  const blobs = new Map(distinctBlobs(images).map((blob) => [blob.digest, blob]));
  for (const blob of blobs.values()) {
    const name = `blobs/${blob.digest.replace(':', '/')}`;
    await pipeline(read(blob), tar.entry({ name, size: blob.size }));
  }
  const manifests = images.map(({ mediaType, digest }) => ({
    mediaType,
    digest,
    size: blobs.get(digest)?.size,
  }));
  // The index comes last, so that an archive that is cut short loads nothing.
  tar.entry({ name: 'oci-layout' }, JSON.stringify({ imageLayoutVersion: '1.0.0' }));
  tar.entry({ name: 'index.json' }, JSON.stringify({ schemaVersion: 2, manifests }));
  tar.finalize();
}
