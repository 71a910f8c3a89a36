/** A record of a log. Its time has a fixed length, so times can be compared as strings. */
export type Timed = Readonly<{ Time: string }>;

const MAX_NS = 253_402_300_799n * 1_000_000_000n;

/** Formats nanoseconds since 1970 as the log files of containers do. */
export function timeText(ns: bigint): string {
  const clamped = ns < 0n ? 0n : ns > MAX_NS ? MAX_NS : ns;
  const seconds = new Date(Number(clamped / 1_000_000n)).toISOString().slice(0, 19);
  return `${seconds}.${`${clamped % 1_000_000_000n}`.padStart(9, '0')}Z`;
}

export function timeTextOfMs(ms: number): string {
  return timeText(BigInt(Math.floor(ms)) * 1_000_000n);
}

export function byTime(a: Timed, b: Timed): number {
  return a.Time < b.Time ? -1 : Number(a.Time > b.Time);
}

export function later(a: string, b: string): string {
  return a > b ? a : b;
}

/**
 * Merges streams that are sorted by time. An empty batch is passed on, so that a reader can distinguish a long search
 * from a stalled one.
 */
export async function* mergeByTime<T extends Timed>(
  sources: readonly AsyncIterable<readonly T[]>[],
): AsyncGenerator<T[]> {
  const open = new Map(sources.map((source) => [source[Symbol.asyncIterator](), [] as T[]]));
  try {
    while (open.size > 0) {
      const exhausted = [...open].filter(([, buffer]) => buffer.length === 0);
      await Promise.all(
        exhausted.map(async ([source]) => {
          const next = await source.next();
          if (next.done) open.delete(source);
          else open.set(source, [...next.value]);
        }),
      );
      const buffers = [...open.values()];
      // No source can still send a record before this time.
      const [bound = ''] = buffers.map((buffer) => buffer.at(-1)?.Time ?? '').sort();
      yield buffers
        .flatMap((buffer) =>
          buffer.splice(0, buffer.findLastIndex(({ Time }) => Time <= bound) + 1),
        )
        .sort(byTime);
    }
  } finally {
    await Promise.all([...open.keys()].map((source) => source.return?.()));
  }
}
