import { normalizedName, parseReference } from '../../shared/docker/reference.ts';
import { ShoalError } from '../../shared/errors.ts';
import { danglingName, findImage, noSuchImage, planRemoval } from './catalog.ts';
import type { ImageNames } from './image-names.ts';
import type { ImageStore } from './io/image-store.ts';
import type { Images, RemovedImage } from './types.ts';
import type { ImageUnpacker } from './unpacker.ts';

type ImageTaggerDeps = Readonly<{
  store: ImageStore;
  names: ImageNames;
  unpacker: ImageUnpacker;
}>;

/** Adds and removes image names. Removing the last name deletes the image. */
export class ImageTagger {
  readonly #store: ImageStore;
  readonly #names: ImageNames;
  readonly #unpacker: ImageUnpacker;

  constructor(deps: ImageTaggerDeps) {
    this.#store = deps.store;
    this.#names = deps.names;
    this.#unpacker = deps.unpacker;
  }

  async tag(source: string, reference: string): Promise<void> {
    const parsed = parseReference(reference);
    if (parsed.digest !== undefined) {
      throw new ShoalError('invalid-argument', 'refusing to create a tag with a digest reference');
    }
    const { named, contents } = await this.#names.read();
    const found = findImage(source, named);
    const content = found && contents.get(found.targetDigest);
    if (content === undefined) throw noSuchImage(source);
    await this.#names.set(normalizedName(parsed), content.target, {});
    await this.#names.dropDangling(content.target.digest);
  }

  async remove(
    name: string,
    options: Parameters<Images['remove']>[1],
  ): Promise<readonly RemovedImage[]> {
    const catalog = await this.#names.read();
    const found = findImage(name, catalog.named);
    if (found === undefined) throw noSuchImage(name);
    const content = catalog.contents.get(found.targetDigest);
    const container = options.inUse(found.imageId);
    const { force } = options;
    const plan = planRemoval(name, found, catalog.named, { force, container });
    const removed: RemovedImage[] = plan.untagged.map((untagged) => ({ untagged }));
    if (plan.keepDangling && content !== undefined) {
      await this.#names.set(danglingName(content.target.digest), content.target, {});
    }
    for (const [index, each] of plan.names.entries()) {
      // Removing the image's last name waits for containerd's garbage collection, so that only layers that are really
      // gone are reported as deleted.
      await this.#store.removeName(each, plan.deletes && index === plan.names.length - 1);
    }
    this.#names.changed();
    if (!plan.deletes || content === undefined) return removed;
    this.#store.forget(content.target.digest);
    this.#unpacker.forget(content.id);
    removed.push({ deleted: content.id });
    for (const layer of [...content.chainIds].reverse()) {
      if (!(await this.#store.hasSnapshot(layer))) removed.push({ deleted: layer });
    }
    return removed;
  }
}
