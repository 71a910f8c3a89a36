import { finishOrCancelAll } from '../../../shared/async/finish-all.ts';
import { Limiter } from '../../../shared/async/limiter.ts';
import { ShoalError } from '../../../shared/errors.ts';
import { DiskSpaceError, type FreeSpace } from '../../host/disk/free-space.ts';
import { configLabels, indexLabels, manifestLabels } from '../gc-labels.ts';
import {
  type ConfigDocument,
  choosePlatform,
  type Descriptor,
  type Index,
  isIndexDocument,
  MAX_DOCUMENT_BYTES,
  type Manifest,
  type Platform,
  parseConfig,
  parseManifest,
} from '../manifest.ts';
import type { BlobData, FetchedManifest, ImageSource } from '../source.ts';
import type { Transfer } from '../transfers.ts';
import type { ImageProgress } from '../types.ts';
import { chainIds } from './digest.ts';
import type { ImageStore } from './image-store.ts';
import { blobProgress, shortId } from './progress.ts';
import { withRetries } from './retrying.ts';

/** Number of blobs that one pull downloads concurrently. */
const PARALLEL = 4;
/** Maximum number of sources to try for one blob after corrupt or interrupted transfers. */
const MAX_SOURCES = 32;

export type Pulled = Readonly<{ target: Descriptor; document: ConfigDocument }>;

/**
 * Downloads and unpacks the image of `source` under `lease`. The caller must give the image a name before the lease
 * ends, or it is garbage collected.
 */
export async function pullImage(
  source: ImageSource,
  store: ImageStore,
  options: Readonly<{
    lease: string;
    platform: Platform;
    /** Limits downloads across all pulls, if the host has such a limit. */
    downloads?: Limiter | undefined;
    /** Publishes progress to other nodes that are waiting for the image, if any. */
    transfer?: Transfer | undefined;
    /** Whether the pull fails before the disk becomes too full. */
    keepsFreeSpace?: boolean | undefined;
    /** Replaces the store's check of free space for `keepsFreeSpace`. The pull then also checks before it downloads a layer. */
    space?: FreeSpace | undefined;
    /** Skips the repair of layers that were checked before. A power loss ends this process, so it cannot have damaged them. */
    checksOnce?: boolean | undefined;
    /** Called once the manifest has been found, before any progress is reported. */
    onFound: (digest: string) => void;
    onProgress: (line: ImageProgress) => void;
    signal: AbortSignal;
  }>,
): Promise<Pulled> {
  const { lease, platform, transfer, keepsFreeSpace, space, onProgress, signal } = options;
  const content = keepsFreeSpace ? store.checkedContent(space) : store.content;
  const top = await withRetries(() => source.top(signal), signal);
  const { manifest, fetched, index } = await chooseManifest(source, top, platform, signal);
  options.onFound(top.descriptor.digest);
  const config = manifest.config;
  if (config.size > MAX_DOCUMENT_BYTES) {
    throw new ShoalError(
      'invalid-argument',
      `the image configuration is too large (${config.size} bytes)`,
    );
  }
  const fetchBlob = (
    blob: Descriptor,
    signal: AbortSignal,
    onOffset: (bytes: number) => void = () => undefined,
  ) => {
    const { digest, size: sizeBytes } = blob;
    const upload = { ref: `blob-${digest}`, lease, digest, sizeBytes };
    let reached = 0;
    const note = (bytes: number) => {
      reached = Math.max(reached, bytes);
      transfer?.reached(digest, bytes);
      onOffset(bytes);
    };
    const write = async () => {
      for (let sources = 1; ; sources += 1) {
        let opened: BlobData | undefined;
        try {
          await content.write(
            upload,
            async (offset) => {
              opened = await source.blob(digest, offset, signal);
              return opened;
            },
            note,
          );
          return transfer?.changed();
        } catch (error) {
          // If a mirror or peer sent corrupt or truncated data, try the next source. An error from the registry itself
          // is rethrown.
          if (error instanceof DiskSpaceError) throw error;
          if (opened?.giveUp === undefined || signal.aborted || sources === MAX_SOURCES)
            throw error;
          opened.giveUp();
        }
      }
    };
    // containerd refuses a second upload of a blob while the first is in progress.
    return store.serialize(digest, signal, () => withRetries(write, signal, () => reached));
  };
  const storeManifests = async () => {
    for (const each of new Set([fetched, top])) {
      await content.writeBytes(each.bytes, { lease, digest: each.descriptor.digest });
    }
    transfer?.changed();
  };
  // Nodes that are waiting for this image request the manifests first. The configuration precedes the layers too, because
  // it lists their expected diff IDs, and an invalid one fails the pull early.
  await finishOrCancelAll(signal, (within) => [storeManifests(), fetchBlob(config, within)]);
  const document = parseConfig(await content.document(config.digest));
  const chain = chainIds(document.diffIds);

  const width = options.downloads ?? new Limiter(PARALLEL);
  const unpacked = await store.unpackedDepth(chain);
  // A new layer is stored as a blob and as files, which are rarely smaller than the blob.
  const newBytes = 2 * manifest.layers.slice(unpacked).reduce((sum, { size }) => sum + size, 0);
  await space?.require(await store.content.directory(), 'the image', newBytes);
  await finishOrCancelAll(signal, (within) => {
    const downloads = manifest.layers.map(async (layer, at) => {
      const id = shortId(layer.digest);
      onProgress({ id, status: at < unpacked ? 'Already exists' : 'Pulling fs layer' });
      await width.run(async () => {
        await fetchBlob(layer, within, blobProgress(layer, 'Downloading', onProgress));
        if (at >= unpacked) onProgress({ id, status: 'Download complete' });
      }, within);
    });
    if (options.checksOnce && store.wasChecked(chain[unpacked - 1] ?? '')) return downloads;
    // The layers that are already unpacked are checked while the others arrive.
    const repair = Promise.all(downloads.slice(0, unpacked)).then(() =>
      store.repair(manifest, document.diffIds.slice(0, unpacked), lease, within),
    );
    return [...downloads, repair];
  });
  const done = new Set(manifest.layers.slice(0, unpacked));
  const unpacker = keepsFreeSpace ? store.keepingFreeSpace(space) : store;
  await unpacker.unpack(manifest, document.diffIds, lease, signal, (layer, step) => {
    if (done.has(layer)) return;
    const status = step === 'extracting' ? 'Extracting' : 'Pull complete';
    onProgress({ id: shortId(layer.digest), status });
  });

  // Set containerd's garbage collection labels last, so that they never reference missing content.
  const labels = configLabels(store.snapshotter, chain.at(-1) ?? '');
  await content.label(config.digest, labels);
  await content.label(fetched.descriptor.digest, manifestLabels(manifest));
  if (index !== undefined) await content.label(top.descriptor.digest, indexLabels(index));
  return { target: top.descriptor, document };
}

/** Returns the manifest for a platform, and fetches it if `top` is an index. */
export async function chooseManifest(
  source: ImageSource,
  top: FetchedManifest,
  platform: Platform,
  signal: AbortSignal,
): Promise<{ manifest: Manifest; fetched: FetchedManifest; index: Index | undefined }> {
  const document = parseManifest(top.bytes);
  if (!isIndexDocument(document)) return { manifest: document, fetched: top, index: undefined };
  const chosen = choosePlatform(document, platform);
  const fetched = await withRetries(() => source.manifest(chosen.digest, signal), signal);
  const manifest = parseManifest(fetched.bytes);
  if (isIndexDocument(manifest)) {
    throw new ShoalError('invalid-argument', 'nested image indexes are not supported');
  }
  return { manifest, fetched, index: document };
}
