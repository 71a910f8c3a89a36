import { randomUUID } from 'node:crypto';
import { mkdirSync } from 'node:fs';
import { Limiter } from '../../../../shared/async/limiter.ts';
import type { Clock } from '../../../../shared/clock.ts';
import type { ImageFilesJson } from '../../../../shared/docker/api/image-files.ts';
import { isShoalError, ShoalError } from '../../../../shared/errors.ts';
import { SnapshotsService } from '../../../../shared/gen/containerd/snapshots.ts';
import type { Mount } from '../../../../shared/gen/containerd/types.ts';
import { GENERATED_DIRECTORIES } from '../../../../shared/model/volume/classify.ts';
import { parseImageSearch } from '../../../containers/files/image-search.ts';
import type { ContainerdClient } from '../../../host/containerd/io/containerd.ts';
import { layerDirectories } from '../../../host/containerd/io/snapshot-files.ts';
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

const MAX_SEARCHED_ENTRIES = 10_000;
const SKIPPED_DIRECTORIES = [
  ...GENERATED_DIRECTORIES,
  ...[
    '.git',
    '/usr/bin',
    '/usr/include',
    '/usr/lib',
    '/usr/local/include',
    '/usr/local/lib',
    '/usr/share/doc',
    '/usr/share/man',
  ],
];

export type ImagePackagesOptions = Readonly<{
  client: ContainerdClient;
  tool: FileTool;
  snapshotter?: string;
  /** Directory to use as the mount point. */
  folder: string;
  clock: Clock;
}>;

type Unpacked = Pick<Image, 'id' | 'chainId'>;

/** Lists the packages and the files of images that are unpacked on this host. */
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

  /** Returns the files of an image that have one of the names, except for those of packages. The work is bounded. */
  async files(
    image: Unpacked,
    names: readonly string[],
    signal: AbortSignal,
  ): Promise<ImageFilesJson> {
    if (image.chainId === '') return { Files: [], Complete: true };
    const output = await this.#withView(image, (mounts) => {
      const limits = [String(MAX_SEARCHED_ENTRIES), SKIPPED_DIRECTORIES.join(':')];
      const args = ['named', ...limits, names.join('/'), ...layerDirectories(mounts)];
      return this.#options.tool.read(args, signal);
    });
    const { records, isComplete } = parseImageSearch(output.toString());
    const Files = records.map(({ path, value }) => ({ Path: path, SizeBytes: value }));
    return { Files, Complete: isComplete };
  }

  async #inventory(image: Unpacked, signal: AbortSignal) {
    if (image.chainId === '') return { distribution: undefined, packages: [], gaps: [] };
    const { tool, folder } = this.#options;
    mkdirSync(folder, { recursive: true });
    return this.#withView(image, (mounts) => {
      const mounted = mounts.flatMap((mount) => toolMount(mount, folder));
      const args = [...mountArguments(mounted), 'find', folder, `${MAX_FILE_BYTES}`];
      const patterns = PATTERNS.map((pattern) => `${pattern}\0`).join('');
      const { output } = tool.start(args, signal, patterns);
      return inventoryOf(foundFiles(output, MAX_FILE_BYTES));
    });
  }

  #withView<T>(image: Unpacked, use: (mounts: readonly Mount[]) => Promise<T>): Promise<T> {
    const { client, snapshotter = 'overlayfs' } = this.#options;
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
        return await use(mounts);
      } finally {
        await client.call(SnapshotsService.remove, { snapshotter, key });
      }
    });
  }
}
