import type { ReadView } from '../../../store/types.ts';

/**
 * Returns a function that keeps the results of `compute` until the view's next commit. The loops ask about each slot of a
 * service, and would otherwise read all of its tasks and copies for each one.
 */
export function cachedPerCommit<V extends Pick<ReadView, 'index'>, K, R>(
  compute: (view: V, key: K) => R,
): (view: V, key: K) => R {
  const caches = new WeakMap<V, Readonly<{ index: number; results: Map<K, R> }>>();
  return (view, key) => {
    let cache = caches.get(view);
    if (cache?.index !== view.index) {
      cache = { index: view.index, results: new Map() };
      caches.set(view, cache);
    }
    if (!cache.results.has(key)) cache.results.set(key, compute(view, key));
    return cache.results.get(key) as R;
  };
}
