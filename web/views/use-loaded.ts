import { useEffect, useState } from 'preact/hooks';
import { messageOf } from '../io/feeds.ts';

/** Calls `load` once, when the component is first rendered. */
export function useLoaded<T>(load: () => Promise<T>): Readonly<{ value?: T; problem?: string }> {
  const [state, setState] = useState<{ value?: T; problem?: string }>({});
  useEffect(() => {
    load().then(
      (value) => setState({ value }),
      (error: unknown) => setState({ problem: messageOf(error) }),
    );
  }, []);
  return state;
}
