import { useEffect, useState } from 'preact/hooks';
import { get, getSlow } from '../io/api.ts';
import { changes, messageOf } from '../io/feeds.ts';
import { poll } from '../io/poll.ts';

export type Polled<T> = Readonly<{
  /** Undefined until the first response, and after a failed request. */
  value: T | undefined;
  /** The latest successful response. A view that shows it must also show `problem`. */
  last: T | undefined;
  /** Why the latest request failed, or empty. */
  problem: string;
}>;

type Options = Readonly<{
  pauseMs?: number;
  /** Whether the route waits for other nodes. */
  isSlow?: boolean;
  /** A change of this value causes a request immediately. */
  revision?: string;
}>;

const NOTHING = { value: undefined, last: undefined, problem: '' };

/**
 * Polls an API path while the component is shown, or sends no request if `path` is undefined. After a change of the
 * path, the previous response is returned until the next one arrives.
 */
export function usePolled<T>(
  path: string | undefined,
  { pauseMs, isSlow = false, revision }: Options = {},
): Polled<T> {
  const [polled, setPolled] = useState<Polled<T>>(NOTHING);
  useEffect(() => {
    if (path === undefined) return setPolled(NOTHING);
    const stop = new AbortController();
    const round = async () => {
      try {
        const value = await (isSlow ? getSlow : get)<T>(path, stop.signal);
        if (!stop.signal.aborted) setPolled({ value, last: value, problem: '' });
      } catch (error) {
        if (!stop.signal.aborted)
          setPolled(({ last }) => ({ value: undefined, last, problem: messageOf(error) }));
      }
    };
    poll(round, stop.signal, changes, pauseMs);
    return () => stop.abort();
  }, [path, revision]);
  return polled;
}

/** Returns the text that reports a failed request of a view that continues to show `last`. */
export function outdatedText({ last, problem }: Polled<unknown>): string {
  return problem === '' || last === undefined ? problem : `This list may be outdated: ${problem}`;
}

const WINDOW_STEP_ROWS = 10;
const WINDOW_ROWS = 50;

/**
 * Returns a query with the IDs of the rows around the visible part of a `List`, or undefined if there are none, and the
 * list's `onScrolled` callback.
 */
export function useVisibleIds(
  name: string,
  rows: readonly Readonly<{ id: string }>[],
): [query: string | undefined, onScrolled: (first: number) => void] {
  const [start, setStart] = useState(0);
  const ids = rows.slice(start, start + WINDOW_ROWS).map(({ id }) => `${name}=${id}`);
  // The IDs are sorted, so that a new order of the same rows does not cause a request.
  return [
    ids.sort().join('&') || undefined,
    (first) => setStart(first - (first % WINDOW_STEP_ROWS)),
  ];
}
