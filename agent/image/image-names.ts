import type { Clock } from '../../shared/clock.ts';
import { parseReference } from '../../shared/docker/reference.ts';
import { isShoalError, messageOf } from '../../shared/errors.ts';
import { DISPOSABLE_LABEL, PULLED_LABEL, SPARE_LABEL } from '../../shared/labels/names.ts';
import type { Log } from '../../shared/log.ts';
import { danglingName, isPlaceholder, type NamedImage } from './catalog.ts';
import type { ImageContent, ImageStore } from './io/image-store.ts';
import type { Descriptor } from './manifest.ts';

/** How long the list of names is cached. Changes made through this object are visible immediately. */
const NAMES_FRESH_MS = 5_000;

export type Catalog = Readonly<{
  named: readonly NamedImage[];
  /** Parsed image contents, keyed by the digest of the image's manifest or index. */
  contents: ReadonlyMap<string, ImageContent>;
}>;

/** Manages the image names in containerd and resolves them to their contents. */
export class ImageNames {
  readonly #store: ImageStore;
  readonly #clock: Clock;
  readonly #log: Log;
  readonly #listeners = new Set<() => void>();
  #catalog: Promise<Catalog> | undefined;
  #catalogAtMs = 0;

  constructor(deps: Readonly<{ store: ImageStore; clock: Clock; log: Log }>) {
    this.#store = deps.store;
    this.#clock = deps.clock;
    this.#log = deps.log;
  }

  /**
   * Returns all names and their contents. Contents are immutable and cached by digest, and names are cached for a few
   * seconds.
   */
  read(): Promise<Catalog> {
    const now = this.#clock.monotonicMs();
    if (this.#catalog === undefined || now - this.#catalogAtMs > NAMES_FRESH_MS) {
      const reading = this.#readNames();
      this.#catalog = reading;
      this.#catalogAtMs = now;
      reading.catch(() => {
        if (this.#catalog === reading) this.#catalog = undefined;
      });
    }
    return this.#catalog;
  }

  /** Points a name at `target`. If the previous image has no other name, it is kept as a dangling image. */
  async set(
    name: string,
    target: Descriptor,
    labels: Readonly<Record<string, string>>,
    lease?: string,
  ): Promise<void> {
    const { named, contents } = await this.read();
    const before = named.find((each) => each.name === name);
    const others = named.filter((each) => each.name !== name && each.imageId === before?.imageId);
    const replaced = before && contents.get(before.targetDigest);
    if (
      replaced !== undefined &&
      replaced.target.digest !== target.digest &&
      others.length === 0 &&
      // Compare the image ids too, because the same image can have a different manifest after a push.
      replaced.id !== (await this.#store.describe(target))?.id
    ) {
      await this.#store.setName(danglingName(replaced.target.digest), replaced.target, {});
    }
    await this.#store.setName(name, target, labels, lease);
    this.changed();
  }

  /** Replaces the labels of existing names. */
  async relabel(labels: ReadonlyMap<string, Readonly<Record<string, string>>>): Promise<void> {
    if (labels.size === 0) return;
    try {
      for (const [name, own] of labels) await this.#store.setLabels(name, own);
    } finally {
      this.changed();
    }
  }

  /**
   * Removes the placeholder name that protected an untagged image from garbage collection, now that the image has a
   * real name.
   */
  async dropDangling(targetDigest: string): Promise<void> {
    const name = danglingName(targetDigest);
    const { named } = await this.read();
    if (!named.some((each) => each.name === name)) return;
    await this.#store.removeName(name, false);
    this.changed();
  }

  /** Invalidates the cached names. */
  changed(): void {
    this.#catalog = undefined;
    for (const listener of this.#listeners) listener();
  }

  /** Calls the listener after each change of the names. Returns a function that unsubscribes. */
  onChange(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  async #readNames(): Promise<Catalog> {
    const contents = new Map<string, ImageContent>();
    const named: NamedImage[] = [];
    for (const { name, target, labels } of await this.#store.names()) {
      if (target === undefined || !isReadable(name)) continue;
      try {
        const content = await this.#store.describe(target);
        if (content === undefined) continue;
        contents.set(target.digest, content);
        const pulled = labels[PULLED_LABEL] === 'true';
        const disposal = labels[DISPOSABLE_LABEL];
        named.push({
          name,
          targetDigest: target.digest,
          imageId: content.id,
          pulled,
          ...((disposal === 'pending' || disposal === 'deployed') && { disposal }),
          ...(labels[SPARE_LABEL] === 'true' && { isSpare: true }),
        });
      } catch (error) {
        if (isShoalError(error, 'unavailable')) throw error;
        this.#log.warn('skipping unreadable image', { name, error: messageOf(error) });
      }
    }
    return { named, contents };
  }
}

/** Reports whether a name can be parsed. Other containerd clients can create names that are not image references. */
function isReadable(name: string): boolean {
  if (isPlaceholder(name)) return true;
  try {
    parseReference(name);
    return true;
  } catch {
    return false;
  }
}
