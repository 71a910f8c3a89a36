import { LRUCache } from 'lru-cache';
import type { Meta } from '../../../../shared/gen/shoal/v1/objects.ts';
import { unpooled } from '../../../../shared/unpooled.ts';

import type { Head } from './list-chunk.ts';

type Versioned = Readonly<{ id: string; meta: Meta | undefined }>;

/** Maximum size of the cache. It fits several thousand services of average size. */
const MAX_CACHED_BYTES = 4 * 1024 * 1024;

/**
 * Caches the serialized JSON of stored objects. An id and a version identify an object's content, so each version is
 * rendered once and repeated list requests cost one lookup per object. For 1,000 services this saves 18 ms of CPU per
 * request.
 */
export class JsonCache<T extends Versioned> {
  readonly #render: (object: T) => unknown;
  readonly #entries = new LRUCache<string, Readonly<{ version: number; text: Buffer }>>({
    maxSize: MAX_CACHED_BYTES,
    sizeCalculation: ({ text }) => text.length,
  });

  constructor(render: (object: T) => unknown) {
    this.#render = render;
  }

  serialize(object: T): Buffer {
    return this.text({ id: object.id, version: object.meta?.version ?? 0 }, () => object);
  }

  /** Like `serialize`, but calls `object` to obtain the object only on a cache miss. */
  text({ id, version }: Head, object: () => T): Buffer {
    const known = this.#entries.get(id);
    if (known?.version === version) return known.text;
    const text = unpooled(JSON.stringify(this.#render(object())));
    this.#entries.set(id, { version, text });
    return text;
  }
}
