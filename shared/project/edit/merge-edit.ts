import { sameValue } from '../../model/equal.ts';
import { isTree, type Tree } from '../compose/reader.ts';

type KeyOf = (item: unknown) => unknown;

const field =
  (name: string): KeyOf =>
  (item) =>
    isTree(item) ? item[name] : undefined;
const itself: KeyOf = (item) => item;
const fileName: KeyOf = (item) => field('Name')(field('File')(item));

/** The lists of a service's spec whose items are independent settings, and what identifies an item. */
const ITEM_KEYS: Readonly<Record<string, KeyOf>> = {
  Env: (item) => String(item).replace(/=.*/s, ''),
  Mounts: field('Target'),
  Secrets: fileName,
  Configs: fileName,
  Networks: field('Target'),
  Ports: (item) => `${field('TargetPort')(item)}/${field('Protocol')(item) || 'tcp'}`,
  Ulimits: field('Name'),
  Constraints: itself,
  CapabilityAdd: itself,
  CapabilityDrop: itself,
  Groups: itself,
  Hosts: itself,
};

/** The objects that only group independent settings. A file omits them when it has none of these settings. */
const GROUPS = [
  'Labels',
  'Sysctls',
  'Placement',
  'Resources',
  'Limits',
  'Reservations',
  'EndpointSpec',
];

/**
 * Applies the changes between `before` and `after` to `live`. Unlike `merged`, it merges lists item by item, so the edit
 * of one variable keeps another one that was added or changed outside of the file.
 */
export function mergedEdit(live: Tree, before: Tree, after: Tree): Tree {
  const result: Record<string, unknown> = { ...live };
  for (const key of new Set([...Object.keys(before), ...Object.keys(after)])) {
    if (sameValue(before[key], after[key])) continue;
    const value = mergedValue(key, live[key], before[key], after[key]);
    if (value === undefined) delete result[key];
    else result[key] = value;
  }
  return result;
}

function mergedValue(key: string, live: unknown, before: unknown, after: unknown): unknown {
  const keyOf = Object.hasOwn(ITEM_KEYS, key) ? ITEM_KEYS[key] : undefined;
  if (keyOf && Array.isArray(after ?? before)) {
    const items = mergedItems(keyOf, listOf(live), listOf(before), listOf(after));
    return items.length > 0 ? items : after && [];
  }
  if (!isTree(after) && !(after === undefined && isTree(before) && GROUPS.includes(key)))
    return after;
  const fields = mergedEdit(treeOf(live), treeOf(before), treeOf(after));
  return Object.keys(fields).length > 0 ? fields : after;
}

const listOf = (value: unknown): readonly unknown[] => (Array.isArray(value) ? value : []);
const treeOf = (value: unknown): Tree => (isTree(value) ? value : {});

/** Returns the items in the order of `after`, as a deployment of the same file would, followed by those only in `live`. */
function mergedItems(keyOf: KeyOf, ...versions: readonly (readonly unknown[])[]): unknown[] {
  const [live, before, after] = versions.map((items) => Map.groupBy(items, keyOf));
  return [...new Set([...(after?.keys() ?? []), ...(live?.keys() ?? [])])].flatMap(
    (key) => (sameValue(before?.get(key), after?.get(key)) ? live : after)?.get(key) ?? [],
  );
}
