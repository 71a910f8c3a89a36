import { messageOf } from '../../errors.ts';
import { distinctBlobs, entryTitle, storedEntries } from '../image-list.ts';
import { blobName, type NamedImageList } from '../image-names.ts';
import { openBlob, openImageList } from './sealed-images.ts';

const MAX_REPORTED = 5;

/**
 * Reads an image list and its blobs, and throws unless all its images and shipped files can be restored. `intact`
 * collects the ids of the blobs that have passed, so that checking several lists reads each blob once.
 */
export async function verifyImages(
  list: NamedImageList,
  read: (name: string) => Promise<AsyncIterable<Uint8Array>>,
  passphrase: string,
  intact = new Set<string>(),
): Promise<void> {
  const entries = await openImageList(list, await read(list.name), passphrase);
  const problems = entries.flatMap((entry) =>
    entry.kind === 'missing' ? `${entry.name} was not stored: ${entry.error}` : [],
  );
  for (const blob of distinctBlobs(entries)) {
    if (problems.length >= MAX_REPORTED) break;
    if (intact.has(blob.id)) continue;
    const name = blobName(list.clusterId, blob.id);
    try {
      for await (const _ of openBlob(blob, await read(name)));
      intact.add(blob.id);
    } catch (error) {
      const [user] = storedEntries(entries).filter(({ blobs }) => blobs.includes(blob));
      problems.push(`${name} (${user && entryTitle(user)}): ${messageOf(error)}`);
    }
  }
  if (problems.length > 0) throw new Error(problems.slice(0, MAX_REPORTED).join('; '));
}
