import { buffer } from 'node:stream/consumers';
import {
  entryTitle,
  type ListEntry,
  type StoredBlob,
  type StoredEntry,
  type StoredImage,
} from '../../../../../shared/backups/image-list.ts';
import { checked } from '../../../../../shared/backups/io/sealed-images.ts';
import { messageOf } from '../../../../../shared/errors.ts';
import type { Node } from '../../../../../shared/gen/shoal/v1/objects.ts';
import { MAX_BLOB_BYTES } from '../../../../../shared/shipped/io/package.ts';
import { locationOf } from '../../../../../shared/volumes/node-report.ts';
import { isDown } from '../../../../model/nodes/node-state.ts';
import type { ReadView } from '../../../../store/types.ts';
import { type Content, type ImageDocument, parseImageDocument } from '../manifest.ts';
import { type FilesNeed, type ImageNeed, type Needs, runnersOf } from '../needs.ts';
import type { Bytes, NodeImages } from '../types.ts';
import type { BlobWriter } from './blob-writer.ts';

export type CollectorDeps = Readonly<{
  store: ReadView;
  nodes: NodeImages;
  blobs: BlobWriter;
  /** The image list of the previous backup. */
  previous: readonly ListEntry[];
  signal: AbortSignal;
}>;

/** Where content can be read. `nodes` can include nodes that are down. */
type Source = Readonly<{
  nodes: readonly Node[];
  open(node: Node, digest: string, signal: AbortSignal): Promise<Bytes | undefined>;
}>;

/** Maximum number of nodes that are asked for one image. */
const MAX_NODES = 8;
const MAX_DOCUMENT_BYTES = 8 << 20;
const MAX_ERROR = 400;

/** Copies the images and shipped files of one backup from the nodes to the target. */
export class ImageCollector {
  readonly #deps: CollectorDeps;
  readonly #managers: readonly Node[];
  /** The ids of the nodes that have failed in this run. They are asked last. */
  readonly #failed = new Set<string>();

  constructor(deps: CollectorDeps) {
    this.#deps = deps;
    this.#managers = [...deps.store.all('node')].filter((node) => node.managerStatus !== undefined);
  }

  /** Returns the entries of the image list. A failure does not stop the other entries. */
  async collect({ images, files }: Needs): Promise<ListEntry[]> {
    const entries: ListEntry[] = [];
    const add = async (title: string, work: Promise<StoredEntry | undefined>) => {
      try {
        const entry = await work;
        if (entry !== undefined) entries.push(entry);
      } catch (error) {
        this.#deps.signal.throwIfAborted();
        entries.push({ kind: 'missing', name: title, error: messageOf(error).slice(0, MAX_ERROR) });
      }
    };
    for (const need of images) await add(entryTitle({ kind: 'image', ...need }), this.#image(need));
    for (const need of files)
      await add(entryTitle({ kind: 'shipped', ...need }), this.#files(need));
    return entries;
  }

  /** Returns undefined for an image that comes from a registry. */
  async #image(need: ImageNeed): Promise<StoredImage | undefined> {
    const { store, nodes, previous, signal } = this.#deps;
    const { name, tags } = need;
    const earlier = previous
      .filter((entry) => entry.kind === 'image')
      .find((entry) => (need.digest ? entry.digest === need.digest : entry.name === name));
    const runners = runnersOf(store, need);
    const found = await this.#locate(need, runners, earlier);
    if (found === undefined) return undefined;
    const { digest, holders } = found;
    const source: Source = {
      nodes: [...holders, ...runners, ...this.#managers],
      open: (node, part, within) => nodes.blob(node, digest, part, within),
    };
    const same = earlier?.digest === digest && this.#isStored(earlier) ? earlier : undefined;
    const copied = await this.#copyImage(source, digest).catch((error: unknown) => {
      if (same === undefined) throw error;
    });
    signal.throwIfAborted();
    // The previous backup has more platforms if a node that has the others is down.
    const best = (copied?.blobs.length ?? 0) >= (same?.blobs.length ?? 0) ? copied : same;
    if (best === undefined) throw absent(holders);
    const signatures = new Map(same?.signatures.map((one) => [one.signature, one]));
    await this.#first(source.nodes, async (node, within) => {
      for (const one of await nodes.signatures(node, digest, within))
        signatures.set(one.signature, one);
    }).catch(() => signal.throwIfAborted()); // An unreachable node must not exclude an image that is complete.
    const { mediaType, blobs } = best;
    const signed = [...signatures.values()];
    return { kind: 'image', name, tags, digest, mediaType, blobs, signatures: signed };
  }

  /**
   * Returns the digest of an image that is in no registry, and the nodes that are known to have it. Nodes report such
   * images if a spec has their digest. They are asked if the spec has none, or if they have not reported their images.
   */
  async #locate(
    { name, digest }: ImageNeed,
    runners: readonly Node[],
    earlier: StoredImage | undefined,
  ): Promise<Readonly<{ digest: string; holders: readonly Node[] }> | undefined> {
    const { store, nodes, previous } = this.#deps;
    const holders = digest === undefined ? [] : store.byKey('node', 'image', digest);
    // Only the previous list shows the origin of an image whose nodes have been removed.
    const title = entryTitle({ kind: 'image', name });
    const wasListed = earlier !== undefined || previous.some((entry) => entry.name === title);
    if (digest !== undefined && (holders.length > 0 || wasListed)) return { digest, holders };
    const canAnswer = ({ description }: Node) =>
      Boolean(description?.imagePort) && (digest === undefined || !description?.images);
    let isPulled = false;
    try {
      const candidates = [...runners, ...this.#managers].filter(canAnswer);
      const found = await this.#first(candidates, async (node, signal) => {
        const image = await nodes.find(node, digest ?? name, signal);
        isPulled ||= image?.isPulled === true;
        return image?.isPulled === false ? { digest: image.digest, holders: [node] } : undefined;
      });
      if (found !== undefined || isPulled) return found;
      if (digest === undefined && runners.filter(canAnswer).some(isDown)) throw absent(runners);
    } catch (error) {
      if (isPulled) return undefined;
      if (earlier === undefined) throw error;
    }
    return earlier && { digest: earlier.digest, holders: [] };
  }

  /** Stores a manifest with its content, or an index with each platform that the nodes have. */
  async #copyImage(
    source: Source,
    digest: string,
    isNested = false,
  ): Promise<Pick<StoredImage, 'mediaType' | 'blobs'> | undefined> {
    const document = await this.#document(source, digest);
    if (document === undefined || (document.isIndex && isNested)) return undefined;
    const blobs: StoredBlob[] = [];
    if (document.isIndex) {
      for (const part of document.parts)
        blobs.push(...((await this.#copyImage(source, part.digest, true))?.blobs ?? []));
      if (blobs.length === 0) return undefined;
    }
    for (const part of document.isIndex ? [document] : [...document.parts, document]) {
      const blob = await this.#copy(source, part);
      if (blob === undefined) return undefined;
      blobs.push(blob);
    }
    return { mediaType: document.mediaType, blobs };
  }

  #document(source: Source, digest: string): Promise<ImageDocument | undefined> {
    return this.#first(source.nodes, async (node, signal) => {
      const content = await source.open(node, digest, signal);
      const limits = { digest, maxSize: MAX_DOCUMENT_BYTES };
      return content && parseImageDocument(digest, await buffer(checked(limits, content)));
    });
  }

  async #files({ name, digest }: FilesNeed): Promise<StoredEntry> {
    const { nodes, previous } = this.#deps;
    const source: Source = { nodes: this.#managers, open: nodes.shipped };
    const earlier = previous
      .filter((entry) => entry.kind === 'shipped')
      .find(({ blobs }) => blobs[0]?.digest === digest);
    if (earlier !== undefined && this.#isStored(earlier)) return { ...earlier, name };
    // Neither the secret nor the response states the size.
    const size = await this.#first(source.nodes, async (node, signal) => {
      const content = await source.open(node, digest, signal);
      if (content === undefined) return undefined;
      let length = 0;
      for await (const chunk of checked({ digest, maxSize: MAX_BLOB_BYTES }, content))
        length += chunk.length;
      return length;
    });
    const blob = size === undefined ? undefined : await this.#copy(source, { digest, size });
    if (blob === undefined) throw new Error('no manager has the files: deploy the stack again');
    return { kind: 'shipped', name, blobs: [blob] };
  }

  #isStored({ blobs }: StoredEntry): boolean {
    return blobs.every((blob) => this.#deps.blobs.has(blob));
  }

  /** Returns undefined if neither the target nor a node has the content. */
  async #copy(source: Source, part: Content): Promise<StoredBlob | undefined> {
    const { blobs } = this.#deps;
    const blob = await blobs.blobOf(part);
    if (blobs.has(blob)) return blob;
    return await this.#first(source.nodes, async (node, signal) => {
      const content = await source.open(node, part.digest, signal);
      return content && (await blobs.write(blob, content, signal));
    });
  }

  /** Returns the first result of a live node. If there is none and a node has failed, throws the first error. */
  async #first<T>(
    nodes: readonly Node[],
    ask: (node: Node, signal: AbortSignal) => Promise<T | undefined>,
  ): Promise<T | undefined> {
    const { signal } = this.#deps;
    const hasFailed = ({ id }: Node) => Number(this.#failed.has(id));
    const live = [...new Map(nodes.map((node) => [node.id, node])).values()]
      .filter((node) => !isDown(node))
      .sort((a, b) => hasFailed(a) - hasFailed(b));
    const errors: unknown[] = [];
    for (const node of live.slice(0, MAX_NODES)) {
      const done = new AbortController();
      try {
        const result = await ask(node, AbortSignal.any([signal, done.signal]));
        if (result !== undefined) return result;
      } catch (error) {
        signal.throwIfAborted();
        this.#failed.add(node.id);
        errors.push(error);
      } finally {
        done.abort();
      }
    }
    if (errors.length > 0) throw errors[0];
    return undefined;
  }
}

function absent(holders: readonly Node[]): Error {
  const down = holders.filter(isDown).map((node) => locationOf(node).nodeName);
  return new Error(
    down.length > 0
      ? `the nodes that have the image are down: ${down.join(', ')}`
      : 'no node has the complete image: build or load it again',
  );
}
