import { UPDATE_CANARY_LABEL } from '../../labels/names.ts';
import { isTree, PlaceError } from './reader.ts';

const KEY = 'x-canary';
/** Each key except `replicas` has a label that ends with the key. */
const KEYS = [
  'replicas',
  'share',
  'analysis',
  'error_tolerance',
  'latency_tolerance',
  'min_requests',
  'inconclusive',
];

/** Converts the `x-canary` key of a service or its `deploy` section to labels. */
export function canaryLabels(service: unknown): Readonly<Record<string, string>> {
  const tree = isTree(service) ? service : {};
  const canary = tree[KEY] ?? (isTree(tree.deploy) ? tree.deploy[KEY] : undefined);
  if (canary === undefined || canary === null) return {};
  if (!isTree(canary)) {
    throw new PlaceError(KEY, 'expected a mapping, for example {share: 10%, analysis: 2m}');
  }
  return Object.fromEntries(
    Object.entries(canary).map(([key, value]) => {
      if (!KEYS.includes(key.replaceAll('-', '_'))) {
        throw new PlaceError(`${KEY}.${key}`, `unknown key: use ${KEYS.join(', ')}`);
      }
      if (typeof value !== 'string' && typeof value !== 'number') {
        throw new PlaceError(`${KEY}.${key}`, 'expected a string or a number');
      }
      const suffix = key === 'replicas' ? '' : `-${key.replaceAll('_', '-')}`;
      return [`${UPDATE_CANARY_LABEL}${suffix}`, String(value)];
    }),
  );
}
