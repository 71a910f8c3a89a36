import { sameValue } from '../../model/equal.ts';
import { isTree, type Tree } from '../compose/reader.ts';

/**
 * Performs a three-way merge that applies the changes between `before` and `after` to `live`. A field that is equal or
 * absent in both versions keeps its live value.
 */
export function merged(live: Tree, before: Tree, after: Tree): Tree {
  const result: Record<string, unknown> = { ...live };
  for (const key of new Set([...Object.keys(before), ...Object.keys(after)])) {
    const [was, is, now] = [before[key], after[key], live[key]];
    if (sameValue(was, is)) continue;
    if (is === undefined) delete result[key];
    else result[key] = isTree(is) ? merged(isTree(now) ? now : {}, isTree(was) ? was : {}, is) : is;
  }
  return result;
}
