import { isPrunable } from '../../build/engine/cache-table.ts';
import type { Builder, CacheRecord } from '../../build/types.ts';

/** Contexts of clients that wait for their next build. */
export interface KeptContexts {
  usage(): Promise<readonly CacheRecord[]>;
  remove(ids: readonly string[]): Promise<void>;
}

/** The same builder, whose cache has these contexts, too: they are shown and pruned with all else. */
export function withKeptContexts(builder: Builder, contexts: KeptContexts): Builder {
  return {
    build: (request, onEvent, signal) => builder.build(request, onEvent, signal),
    plan: (request, onEvent, signal) => builder.plan(request, onEvent, signal),
    join: (parts) => builder.join(parts),
    usage: async () => [...(await builder.usage()), ...(await contexts.usage())],
    prune: async (request) => {
      const removed = await builder.prune(request);
      // What is to be kept is better kept of steps: a context is only sent again.
      const gone = (await contexts.usage()).filter((record) => isPrunable(record, request));
      await contexts.remove(gone.map(({ id }) => id));
      return [...removed, ...gone];
    },
  };
}
