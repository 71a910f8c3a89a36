import { useEffect, useState } from 'preact/hooks';
import { messageOf } from '../io/feeds.ts';

type Loaded<T> = Readonly<{ value?: T; problem?: string }>;

/** Calls `load` when the component is first rendered, and again when `key` changes. Until then, the last result is stale. */
export function useLoaded<T>(
  load: () => Promise<T>,
  key?: unknown,
): Loaded<T> & Readonly<{ isStale: boolean }> {
  const [state, setState] = useState<Loaded<T> & { key?: unknown }>({ key });
  useEffect(() => {
    let isCurrent = true;
    load().then(
      (value) => isCurrent && setState({ key, value }),
      (error: unknown) => isCurrent && setState({ key, problem: messageOf(error) }),
    );
    return () => {
      isCurrent = false;
    };
  }, [key]);
  return { ...state, isStale: state.key !== key };
}
