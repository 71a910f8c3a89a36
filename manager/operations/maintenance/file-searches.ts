import type { Node } from '../../../shared/gen/shoal/v1/objects.ts';
import type { ContentsDeps } from '../../safety/ask-contents.ts';
import { servicesWithFiles, tasksToSearch } from '../../safety/container-files.ts';
import type { ReadView } from '../../store/types.ts';

/** The services with data in their containers on a node. Unless `isFresh` is set, a search is in progress. */
export type FoundFiles = Readonly<{ serviceIds: readonly string[]; isFresh: boolean }>;

type Search = Readonly<{ serviceIds: readonly string[]; endedAtMs?: number }>;

const FRESH_MS = 5_000;

/** Keeps the latest results of `servicesWithFiles` for the steps of a plan, which cannot wait for a node. */
export class FileSearches {
  readonly #deps: ContentsDeps & Readonly<{ store: ReadView }>;
  readonly #signal: AbortSignal;
  readonly #searches = new Map<string, Search>();

  constructor(deps: ContentsDeps & Readonly<{ store: ReadView }>, signal: AbortSignal) {
    this.#deps = deps;
    this.#signal = signal;
  }

  /** Returns the latest result, and starts another search if that is outdated. */
  of(node: Node): FoundFiles {
    const { store, clock } = this.#deps;
    if (tasksToSearch(store, node).length === 0) return { serviceIds: [], isFresh: true };
    const last = this.#searches.get(node.id);
    const { serviceIds = [], endedAtMs = Number.NEGATIVE_INFINITY } = last ?? {};
    const isFresh = clock.monotonicMs() - endedAtMs < FRESH_MS;
    if (!isFresh && (last === undefined || last.endedAtMs !== undefined)) {
      this.#searches.set(node.id, { serviceIds });
      void servicesWithFiles(this.#deps, node, this.#signal).then((found) =>
        this.#searches.set(node.id, { serviceIds: found, endedAtMs: clock.monotonicMs() }),
      );
    }
    return { serviceIds, isFresh };
  }

  clear(): void {
    this.#searches.clear();
  }
}
