// A content directory holds one version of a plugin. `rootfs/` is its writable root file system. `blobs/` has its
// manifest, configuration and layers, so that a push sends the plugin as it was before it ran.

import { createHash } from 'node:crypto';
import { createReadStream } from 'node:fs';
import { lstat, mkdir, readdir, readFile, rename, rm, writeFile } from 'node:fs/promises';
import { join, relative } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { createGzip } from 'node:zlib';
import { ShoalError } from '../../../../shared/errors.ts';
import { createDirectory } from '../../../../shared/io/disk-sync.ts';
import { writeStreamToFile } from '../../../../shared/io/write-stream.ts';
import { syncTree } from '../../../host/disk/io/tree-sync.ts';
import type { FileTool } from '../../../host/file-tool/io/file-tool.ts';
import { decompressed } from '../../../image/io/decompress.ts';
import { sha256 } from '../../../image/io/digest.ts';
import { type Descriptor, DOCKER_MANIFEST } from '../../../image/manifest.ts';
import { readBeneath } from '../../runtime/mounts/io/open-beneath.ts';
import { resolveDirectoryIn } from '../../runtime/spec/io/user-files.ts';
import { MAX_CONFIG_BYTES, parsePluginConfig } from '../config.ts';
import type { PluginRecord } from '../types.ts';

export const PLUGIN_CONFIG = 'application/vnd.docker.plugin.v1+json';
const LAYER = 'application/vnd.docker.image.rootfs.diff.tar.gzip';
const WHITEOUT = '.wh.';
const OPAQUE = '.wh..wh..opq';

export type Version = Pick<PluginRecord, 'config' | 'manifestDigest'>;

export class PluginContent {
  readonly #directory: string;
  readonly #rootfs: string;
  readonly #scratch: string;
  readonly #tool: FileTool;

  constructor(directory: string, tool: FileTool) {
    this.#directory = directory;
    this.#rootfs = join(directory, 'rootfs');
    this.#scratch = join(directory, 'scratch');
    this.#tool = tool;
  }

  /** Creates the directory, calls `fill`, and syncs the result to disk. */
  async build(fill: () => Promise<Version>): Promise<Version> {
    await createDirectory(join(this.#directory, 'blobs'), 0o700);
    await mkdir(this.#rootfs, { mode: 0o755 });
    const version = await fill();
    await syncTree(this.#directory);
    return version;
  }

  /** Fills the directory from the archive of `docker plugin create`. */
  async importArchive(archive: AsyncIterable<Uint8Array>, signal: AbortSignal): Promise<Version> {
    await mkdir(this.#scratch);
    await this.#unpack(this.#scratch, archive, signal);
    const text = readBeneath(this.#scratch, 'config.json', MAX_CONFIG_BYTES);
    if (text === '') {
      throw invalid('config not found: the archive needs a config.json of at most 1 MiB');
    }
    const given = parsePluginConfig(text);
    const rootfs = join(this.#scratch, 'rootfs');
    if (!(await lstat(rootfs).catch(() => undefined))?.isDirectory()) {
      throw invalid('rootfs not found: the archive needs a directory named rootfs');
    }
    await rename(rootfs, this.#rootfs);
    await rm(this.#scratch, { recursive: true });
    const gzip = createGzip();
    const { output } = this.#tool.start(['export', this.#rootfs, 'all'], signal);
    const added = this.addLayer(gzip);
    // After a failure, the caller removes the directory, so the layer's file must be closed first.
    const [, layer] = await Promise.all([pipeline(output, gzip), added]).finally(() =>
      Promise.allSettled([added]),
    );
    // dockerd records the digest of the compressed layer here, unlike in an image.
    const config = { ...given, rootfs: { diff_ids: [layer.digest], type: 'layers' } };
    const manifest = {
      schemaVersion: 2,
      mediaType: DOCKER_MANIFEST,
      config: { mediaType: PLUGIN_CONFIG, ...(await this.addDocument(jsonBytes(config))) },
      layers: [{ mediaType: LAYER, ...layer }],
    };
    return { config, manifestDigest: (await this.addDocument(jsonBytes(manifest))).digest };
  }

  async addDocument(bytes: Uint8Array): Promise<Pick<Descriptor, 'digest' | 'size'>> {
    const digest = sha256(bytes);
    await writeFile(this.#blobPath(digest), bytes);
    return { digest, size: bytes.length };
  }

  /** Stores a layer under its actual digest. Throws `invalid-argument` if it is larger than `maxBytes`. */
  async addLayer(
    data: AsyncIterable<Uint8Array>,
    maxBytes = Number.POSITIVE_INFINITY,
    onBytes: (bytes: number) => void = () => undefined,
  ): Promise<Pick<Descriptor, 'digest' | 'size'>> {
    const partial = join(this.#directory, 'partial');
    const hash = createHash('sha256');
    let size = 0;
    async function* counted() {
      for await (const chunk of data) {
        size += chunk.length;
        if (size > maxBytes) throw invalid('a layer is larger than its manifest states');
        hash.update(chunk);
        onBytes(size);
        yield chunk;
      }
    }
    await writeStreamToFile(partial, counted());
    const digest = `sha256:${hash.digest('hex')}`;
    await rename(partial, this.#blobPath(digest));
    return { digest, size };
  }

  /** Extracts a stored layer over the root file system. Its whiteouts delete the files of earlier layers. */
  async applyLayer(digest: string, isFirst: boolean, signal: AbortSignal): Promise<void> {
    if (isFirst) return this.#unpack(this.#rootfs, this.read(digest), signal);
    await mkdir(this.#scratch);
    await this.#unpack(this.#scratch, this.read(digest), signal);
    const whiteouts = await whiteoutsIn(this.#scratch, this.#scratch);
    await rm(this.#scratch, { recursive: true });
    for (const { parent, name } of whiteouts) {
      await this.#delete(parent, name === OPAQUE ? undefined : name.slice(WHITEOUT.length));
    }
    await this.#unpack(this.#rootfs, this.read(digest), signal);
    for (const { parent, name } of whiteouts) await this.#delete(parent, name);
  }

  read(digest: string, start = 0): AsyncIterable<Uint8Array> {
    return createReadStream(this.#blobPath(digest), { start });
  }

  document(digest: string): Promise<Buffer> {
    return readFile(this.#blobPath(digest));
  }

  /** Deletes one entry of a directory in the root file system, or all entries if `name` is undefined. */
  async #delete(parent: string, name: string | undefined): Promise<void> {
    const inside = parent === '' ? '' : resolveDirectoryIn([this.#rootfs], parent);
    if (inside === undefined) return;
    const directory = join(this.#rootfs, inside);
    for (const entry of await readdir(directory)) {
      if (entry === (name ?? entry)) await rm(join(directory, entry), { recursive: true });
    }
  }

  #unpack(root: string, archive: AsyncIterable<Uint8Array>, signal: AbortSignal): Promise<void> {
    return this.#tool.feed(['unpack', root, '/', '-', '-'], decompressed(archive), signal);
  }

  #blobPath(digest: string): string {
    if (!/^sha256:[0-9a-f]{64}$/.test(digest)) throw invalid(`unsupported digest ${digest}`);
    return join(this.#directory, 'blobs', digest.slice('sha256:'.length));
  }
}

/** Lists the whiteout files below a directory. Symbolic links are not followed. */
async function whiteoutsIn(
  root: string,
  directory: string,
): Promise<{ parent: string; name: string }[]> {
  const found = [];
  for (const entry of await readdir(directory, { withFileTypes: true })) {
    const { name } = entry;
    if (name.startsWith(WHITEOUT)) found.push({ parent: relative(root, directory), name });
    else if (entry.isDirectory()) found.push(...(await whiteoutsIn(root, join(directory, name))));
  }
  return found;
}

const jsonBytes = (value: object) => Buffer.from(JSON.stringify(value));
const invalid = (message: string) => new ShoalError('invalid-argument', message);
