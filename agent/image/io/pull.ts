import { ShoalError } from '../../../shared/errors.ts';
import { Limiter } from '../../../shared/limiter.ts';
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
import type { Transit } from '../transits.ts';
import type { ImageProgress } from '../types.ts';
import { chainIds } from './digest.ts';
import type { ImageStore } from './image-store.ts';
import { blobProgress, shortId } from './progress.ts';
import { retrying } from './retrying.ts';

/** Blobs that one pull reads at once. */
const PARALLEL = 4;
/** For one blob, each after the last one's bytes were wrong or broke off. */
const MAX_SOURCES = 32;

export type Pulled = Readonly<{ target: Descriptor; document: ConfigDocument }>;

/**
 * Brings the image that `source` is asked for into the store and unpacks it, all under `lease`. Nothing
 * is named yet: the caller does that before the lease ends.
 */
export async function pullImage(
  source: ImageSource,
  store: ImageStore,
  options: Readonly<{
    lease: string;
    platform: Platform;
    /** Shared by all pulls where the host has a limit for them together. */
    downloads?: Limiter | undefined;
    /** Where others wait for the image; left out: nobody does. */
    transit?: Transit | undefined;
    /** Called before all progress, once the registry has the image. */
    onFound: (digest: string) => void;
    onProgress: (line: ImageProgress) => void;
    signal: AbortSignal;
  }>,
): Promise<Pulled> {
  const { lease, platform, transit, onProgress, signal } = options;
  const { content } = store;
  const top = await retrying(() => source.top(signal), signal);
  const { manifest, fetched, index } = await chooseManifest(source, top, platform, signal);
  options.onFound(top.descriptor.digest);
  const { descriptor, bytes } = fetched;
  // Whoever waits for the image here begins with them.
  for (const each of new Set([fetched, top])) {
    await content.writeBytes(each.bytes, { lease, digest: each.descriptor.digest });
  }
  transit?.changed();
  // The configuration first: it says what the layers must unpack to, and a wrong one ends the pull early.
  const config = manifest.config;
  if (config.size > MAX_DOCUMENT_BYTES) {
    throw new ShoalError('invalid-argument', `the image's configuration is ${config.size} bytes`);
  }
  const fetchBlob = (blob: Descriptor, onOffset: (bytes: number) => void = () => undefined) => {
    const { digest, size: sizeBytes } = blob;
    const upload = { ref: `blob-${digest}`, lease, digest, sizeBytes };
    let reached = 0;
    const note = (bytes: number) => {
      reached = Math.max(reached, bytes);
      transit?.reached(digest, bytes);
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
          return transit?.changed();
        } catch (error) {
          // Wrong bytes, or the end of them, of one that stands for another: that one has the last word.
          if (opened?.giveUp === undefined || signal.aborted || sources === MAX_SOURCES)
            throw error;
          opened.giveUp();
        }
      }
    };
    // containerd refuses a second upload of a blob while the first is in progress.
    return store.alone(digest, signal, () => retrying(write, signal, () => reached));
  };
  await fetchBlob(config);
  const document = parseConfig(await content.document(config.digest));
  const chain = chainIds(document.diffIds);

  const width = options.downloads ?? new Limiter(PARALLEL);
  const unpacked = await store.unpackedDepth(chain);
  await Promise.all(
    manifest.layers.map(async (layer, at) => {
      const id = shortId(layer.digest);
      onProgress({ id, status: at < unpacked ? 'Already exists' : 'Pulling fs layer' });
      await width.run(async () => {
        await fetchBlob(layer, blobProgress(layer, 'Downloading', onProgress));
        if (at >= unpacked) onProgress({ id, status: 'Download complete' });
      }, signal);
    }),
  );
  const done = new Set(manifest.layers.slice(0, unpacked));
  await store.repair(manifest, document.diffIds, lease, signal);
  await store.unpack(manifest, document.diffIds, lease, signal, (layer, step) => {
    if (done.has(layer)) return;
    const status = step === 'extracting' ? 'Extracting' : 'Pull complete';
    onProgress({ id: shortId(layer.digest), status });
  });

  // Labels last: they must not point to what is not there.
  const labels = configLabels(store.snapshotter, chain.at(-1) ?? '');
  await content.label(config.digest, labels);
  const own = { lease, digest: descriptor.digest, labels: manifestLabels(manifest) };
  await content.writeBytes(bytes, own);
  if (index !== undefined) {
    const { digest } = top.descriptor;
    await content.writeBytes(top.bytes, { lease, digest, labels: indexLabels(index) });
  }
  return { target: top.descriptor, document };
}

async function chooseManifest(
  source: ImageSource,
  top: FetchedManifest,
  platform: Platform,
  signal: AbortSignal,
): Promise<{ manifest: Manifest; fetched: FetchedManifest; index: Index | undefined }> {
  const document = parseManifest(top.bytes);
  if (!isIndexDocument(document)) return { manifest: document, fetched: top, index: undefined };
  const chosen = choosePlatform(document, platform);
  const fetched = await retrying(() => source.manifest(chosen.digest, signal), signal);
  const manifest = parseManifest(fetched.bytes);
  if (isIndexDocument(manifest)) {
    throw new ShoalError('invalid-argument', 'an index inside an index is not supported');
  }
  return { manifest, fetched, index: document };
}
