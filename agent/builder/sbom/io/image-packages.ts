import { randomUUID } from 'node:crypto';
import { mkdirSync } from 'node:fs';
import { Limiter } from '../../../../shared/async/limiter.ts';
import type { Clock } from '../../../../shared/clock.ts';
import { isShoalError, ShoalError } from '../../../../shared/errors.ts';
import { SnapshotsService } from '../../../../shared/gen/containerd/snapshots.ts';
import type { ContainerdClient } from '../../../host/containerd/io/containerd.ts';
import type { FileTool } from '../../../host/file-tool/io/file-tool.ts';
import { ContentStore } from '../../../image/io/content.ts';
import type { Image } from '../../../image/types.ts';
import { mountArguments } from '../../solver/io/layer-files.ts';
import { toolMount } from '../../solver/io/snapshots.ts';
import { foundFiles } from '../found-files.ts';
import { inventoryOf } from '../inventory.ts';
import { PATTERNS } from '../readers.ts';
import { type SpdxDocument, spdxDocument } from '../spdx.ts';

/** Maximum size of a file. It is large because rpm stores all packages in one database file. */
const MAX_FILE_BYTES = 64 << 20;

export type ImagePackagesOptions = Readonly<{
  client: ContainerdClient;
  tool: FileTool;
  snapshotter?: string;
  /** Directory to use as the mount point. */
  folder: string;
  clock: Clock;
}>;

type Unpacked = Pick<Image, 'id' | 'chainId'>;

/** Lists the packages of images that are unpacked on this host. */
export class ImagePackages {
  readonly #options: ImagePackagesOptions;
  readonly #content: ContentStore;
  /** Reads one image at a time, because each can use a hundred megabytes of memory. */
  readonly #queue = new Limiter(1);

  constructor(options: ImagePackagesOptions) {
    this.#options = options;
    this.#content = new ContentStore(options.client);
  }

  /** Returns the SBOM of an image. `name` is the reference as the user typed it. */
  async document(image: Unpacked, name: string, signal: AbortSignal): Promise<SpdxDocument> {
    const inventory = await this.#queue.run(() => this.#inventory(image, signal), signal);
    const createdAtMs = this.#options.clock.now();
    return spdxDocument({ name, imageId: image.id, createdAtMs, uuid: randomUUID() }, inventory);
  }

  async #inventory(image: Unpacked, signal: AbortSignal) {
    if (image.chainId === '') return { distribution: undefined, packages: [], gaps: [] };
    const { client, tool, folder, snapshotter = 'overlayfs' } = this.#options;
    mkdirSync(folder, { recursive: true });
    return this.#content.withLease('packages', async (lease) => {
      const key = `shoal-packages-${randomUUID()}`;
      const view = { snapshotter, key, parent: image.chainId, labels: {} };
      const { mounts } = await client
        .call(SnapshotsService.view, view, { lease })
        .catch((error: unknown) => {
          if (!isShoalError(error, 'not-found')) throw error;
          const remedy = 'run a container from the image once, then try again';
          throw new ShoalError(
            'failed-precondition',
            `image ${image.id} is not unpacked on this host: ${remedy}`,
            { cause: error },
          );
        });
      try {
        const mounted = mounts.flatMap((mount) => toolMount(mount, folder));
        const args = [...mountArguments(mounted), 'find', folder, `${MAX_FILE_BYTES}`];
        const patterns = PATTERNS.map((pattern) => `${pattern}\0`).join('');
        const { output } = tool.start(args, signal, patterns);
        return await inventoryOf(foundFiles(output, MAX_FILE_BYTES));
      } finally {
        await client.call(SnapshotsService.remove, { snapshotter, key });
      }
    });
  }
}
