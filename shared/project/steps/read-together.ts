import { Limiter } from '../../async/limiter.ts';

const MAX_READS = 16;

/** Sends one read for each item without waiting for the others, which saves round trips on a slow link. */
export function readTogether<Item, Result>(
  items: readonly Item[],
  read: (item: Item) => Promise<Result>,
): Promise<Result[]> {
  const limiter = new Limiter(MAX_READS);
  return Promise.all(items.map((item) => limiter.run(() => read(item))));
}
