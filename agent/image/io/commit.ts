import { randomUUID } from 'node:crypto';
import { ShoalError } from '../../../shared/errors.ts';
import { DiffService } from '../../../shared/gen/containerd/diff.ts';
import { SnapshotsService } from '../../../shared/gen/containerd/snapshots.ts';
import type { Mount } from '../../../shared/gen/containerd/types.ts';
import type { ContainerdClient } from '../../host/containerd/io/containerd.ts';
import { type Descriptor, OCI_CONFIG, OCI_LAYER, type Platform } from '../manifest.ts';
import type { CommitOptions } from '../types.ts';
import { sha256 } from './digest.ts';
import type { ImageContent, ImageStore } from './image-store.ts';
import { storeManifest } from './load.ts';

/** The deadline is long because a diff reads both file systems in full. */
const DIFF_DEADLINE_MS = 1_800_000;

/**
 * Creates an image from the layers of a container's image plus one layer with the container's changes. The caller must
 * give the image a name before the lease ends, or it is garbage collected.
 */
export async function commitContainer(
  parent: ImageContent,
  store: ImageStore,
  options: CommitOptions & Readonly<{ client: ContainerdClient; lease: string; nowMs: number }>,
): Promise<Descriptor> {
  const { lease, author, comment, createdBy, signal } = options;
  const layer = await containerLayer(parent.chainIds.at(-1) ?? '', store, options);
  signal.throwIfAborted();
  const created = new Date(options.nowMs).toISOString();
  // Start from the parent image's raw configuration to preserve other fields, such as the architecture variant.
  const old = JSON.parse(Buffer.from(await store.content.document(parent.id)).toString());
  const step = { created, created_by: createdBy, author, comment };
  const body = Buffer.from(
    JSON.stringify({
      ...old,
      parent: parent.id,
      created,
      author,
      config: options.config,
      rootfs: { type: 'layers', diff_ids: [...parent.document.diffIds, layer.digest] },
      history: [...(Array.isArray(old.history) ? old.history : []), step],
    }),
  );
  const digest = sha256(body);
  await store.content.writeBytes(body, { lease, digest });
  const manifest = {
    config: { mediaType: OCI_CONFIG, digest, size: body.length },
    layers: [...parent.manifest.layers, layer],
  };
  const { os, architecture } = parent.document.image;
  const platform: Platform = { os, architecture };
  return storeManifest(manifest, store, { lease, platform, signal });
}

/** Creates a layer from the container's changes. It is uncompressed, so its digest equals its diff ID. */
async function containerLayer(
  chainId: string,
  { snapshotter }: ImageStore,
  options: Readonly<{
    client: ContainerdClient;
    containerId: string;
    lease: string;
    signal: AbortSignal;
  }>,
): Promise<Descriptor> {
  const { client, containerId, lease, signal } = options;
  const key = `commit-${randomUUID()}`;
  const view = { snapshotter, key, parent: chainId, labels: {} };
  const { mounts: left } = await client.call(SnapshotsService.view, view, { lease });
  try {
    const own = { snapshotter, key: containerId };
    const { mounts } = await client.call(SnapshotsService.mounts, own);
    const { diff } = await client.call(
      DiffService.diff,
      { left, right: mounts.map(readOnly), mediaType: OCI_LAYER, ref: key, labels: {} },
      { lease, signal, deadlineMs: DIFF_DEADLINE_MS },
    );
    if (diff === undefined)
      throw new ShoalError('internal', 'containerd did not return a layer for the diff');
    return { mediaType: OCI_LAYER, digest: diff.digest, size: diff.size };
  } finally {
    await client.call(SnapshotsService.remove, { snapshotter, key }).catch(() => undefined);
  }
}

/**
 * Converts a mount to a read-only view of the same files. Two overlays must not share an upper directory, and the
 * container may have it mounted.
 */
function readOnly(mount: Mount): Mount {
  if (mount.type !== 'overlay') {
    return { ...mount, options: [...mount.options.filter((option) => option !== 'rw'), 'ro'] };
  }
  const option = (name: string) =>
    mount.options.find((each) => each.startsWith(`${name}=`))?.slice(name.length + 1) ?? '';
  const others = mount.options.filter((each) => !/^(upperdir|lowerdir|workdir)=/.test(each));
  const lower = `lowerdir=${option('upperdir')}:${option('lowerdir')}`;
  return { ...mount, options: [...others, lower] };
}
