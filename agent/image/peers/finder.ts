import { Limiter } from '../../../shared/async/limiter.ts';
import type { Clock } from '../../../shared/clock.ts';
import { lruCache } from '../../../shared/lru-cache.ts';
import type { FoundImage } from '../found-image.ts';
import { SingleFlight } from '../single-flight.ts';
import type { Finder, PeerSignature } from './types.ts';

/** Number of hosts to query concurrently. */
const CONCURRENCY = 32;
/** How long to cache that no node has an image, so that many tasks do not trigger repeated searches. */
const MISS_TTL_MS = 60_000;
/**
 * How long to cache an image's signatures. The time is long enough for nodes that start the image together to share one
 * search, and short enough that a new signature takes effect soon.
 */
const SIGNATURES_TTL_MS = 10_000;
const MAX_CACHED = 1_024;
const MAX_HOLDERS = 4;

export type NodeImage = FoundImage & Readonly<{ address: string }>;

export type ImageFinderDeps = Readonly<{
  /** Returns the image server addresses of all other nodes. */
  nodes(signal: AbortSignal): Promise<readonly string[]>;
  /** For an unreachable host, `has` returns false and `named` returns undefined. */
  has(address: string, digest: string, signal: AbortSignal): Promise<boolean>;
  named(address: string, name: string, signal: AbortSignal): Promise<FoundImage | undefined>;
  signatures(
    address: string,
    digest: string,
    signal: AbortSignal,
  ): Promise<readonly PeerSignature[]>;
  clock: Clock;
}>;

/**
 * Finds images by querying all nodes, one search at a time. It runs only on manager nodes, as a last resort for images
 * that neither the registry nor the known holders have.
 */
export class ImageFinder implements Finder {
  readonly #deps: ImageFinderDeps;
  readonly #known = lruCache<Readonly<{ peers: readonly string[]; atMs: number }>>(MAX_CACHED);
  readonly #searches = new SingleFlight<readonly string[]>();
  readonly #signatures = new SingleFlight<readonly PeerSignature[]>();
  readonly #signed =
    lruCache<Readonly<{ signatures: readonly PeerSignature[]; atMs: number }>>(MAX_CACHED);
  readonly #queue = new Limiter(1);

  constructor(deps: ImageFinderDeps) {
    this.#deps = deps;
  }

  known(digest: string): readonly string[] {
    return this.#known.get(digest)?.peers ?? [];
  }

  async search(digest: string, signal: AbortSignal): Promise<readonly string[]> {
    const before = this.#known.get(digest);
    const nowMs = this.#deps.clock.monotonicMs();
    if (before?.peers.length === 0 && nowMs - before.atMs < MISS_TTL_MS) return [];
    return this.#searches.run(
      digest,
      async (shared) => {
        const found: string[] = [];
        await this.#queryNodes(shared, async (address) => {
          if (found.length >= MAX_HOLDERS) return;
          if (await this.#deps.has(address, digest, shared)) found.push(address);
        });
        this.#remember(digest, found);
        return found;
      },
      signal,
    );
  }

  /**
   * Returns the newest image that any node has under the name. Ties are broken by digest, so the result is
   * deterministic.
   */
  async byName(name: string, signal: AbortSignal): Promise<NodeImage | undefined> {
    const found: NodeImage[] = [];
    await this.#queryNodes(signal, async (address) => {
      const image = await this.#deps.named(address, name, signal);
      if (image !== undefined) found.push({ ...image, address });
    });
    const best = newest(found);
    if (best !== undefined) {
      const holders = found.filter(({ digest }) => digest === best.digest);
      this.#remember(
        best.digest,
        holders.slice(0, MAX_HOLDERS).map(({ address }) => address),
      );
    }
    return best;
  }

  async signatures(digest: string, signal: AbortSignal): Promise<readonly PeerSignature[]> {
    const before = this.#signed.get(digest);
    const nowMs = this.#deps.clock.monotonicMs();
    if (before !== undefined && nowMs - before.atMs < SIGNATURES_TTL_MS) return before.signatures;
    return this.#signatures.run(
      digest,
      async (shared) => {
        const found = new Map<string, PeerSignature>();
        await this.#queryNodes(shared, async (address) => {
          const signatures = await this.#deps.signatures(address, digest, shared);
          for (const each of signatures) found.set(each.signature, each);
        });
        const signatures = [...found.values()];
        const atMs = this.#deps.clock.monotonicMs();
        this.#signed.set(digest, { signatures, atMs });
        return signatures;
      },
      signal,
    );
  }

  async #queryNodes(signal: AbortSignal, query: (address: string) => Promise<void>): Promise<void> {
    await this.#queue.run(async () => {
      const width = new Limiter(CONCURRENCY);
      const nodes = await this.#deps.nodes(signal);
      await Promise.all(nodes.map((address) => width.run(() => query(address), signal)));
    }, signal);
  }

  #remember(digest: string, peers: readonly string[]): void {
    this.#known.set(digest, { peers, atMs: this.#deps.clock.monotonicMs() });
  }
}

/** Caches a lookup result for an image digest, and evicts the oldest result if the cache is full. */
export function newest<T extends Pick<FoundImage, 'createdAt' | 'digest'>>(
  images: readonly T[],
): T | undefined {
  const atMs = ({ createdAt }: T) => Date.parse(createdAt) || 0;
  const [best] = [...images].sort(
    (a, b) => atMs(b) - atMs(a) || (a.digest < b.digest ? -1 : a.digest > b.digest ? 1 : 0),
  );
  return best;
}
