import { randomUUID } from 'node:crypto';
import { type Descriptor, OCI_CONFIG, OCI_LAYER, type Platform } from '../manifest.ts';
import type { RawImageConfig } from '../raw-config.ts';
import { decompressed } from './decompress.ts';
import { sha256 } from './digest.ts';
import type { ImageStore } from './image-store.ts';
import { storeManifest } from './load.ts';

/**
 * Creates a single-layer image from a root file system archive. The caller must give the image a name before the lease
 * ends, or it is garbage collected.
 */
export async function importRootfs(
  tar: AsyncIterable<Uint8Array>,
  store: ImageStore,
  options: Readonly<{
    lease: string;
    platform: Platform;
    message: string;
    config: RawImageConfig;
    nowMs: number;
    signal: AbortSignal;
  }>,
): Promise<Descriptor> {
  const { lease, platform, message, config, nowMs, signal } = options;
  // Store the layer uncompressed. Its digest then equals its diff ID, and it is only read once, from local disk.
  const layer = await store.content.write({ ref: `import-${randomUUID()}`, lease }, async () => ({
    from: 0,
    data: abortable(decompressed(tar), signal),
  }));
  const created = new Date(nowMs).toISOString();
  const comment = message || 'Imported from -';
  const body = Buffer.from(
    JSON.stringify({
      created,
      ...platform,
      config,
      rootfs: { type: 'layers', diff_ids: [layer.digest] },
      history: [{ created, comment }],
    }),
  );
  const digest = sha256(body);
  await store.content.writeBytes(body, { lease, digest });
  const manifest = {
    config: { mediaType: OCI_CONFIG, digest, size: body.length },
    layers: [{ mediaType: OCI_LAYER, digest: layer.digest, size: layer.sizeBytes }],
  };
  return storeManifest(manifest, store, { lease, platform, signal, repairs: true });
}

async function* abortable(
  source: AsyncIterable<Uint8Array>,
  signal: AbortSignal,
): AsyncGenerator<Uint8Array, void, void> {
  for await (const chunk of source) {
    signal.throwIfAborted();
    yield chunk;
  }
}
