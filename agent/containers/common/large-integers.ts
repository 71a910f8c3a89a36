// Docker's integer fields have 64 bits, but managers and agents can only decode stored numbers of up to 53 bits. A
// larger value is therefore stored as the largest safe integer, which is effectively unlimited, and its exact digits
// are stored separately.

import { ShoalError } from '../../../shared/errors.ts';
import type { LargeIntegers } from '../../../shared/gen/shoal/v1/objects.ts';
import type { Codec } from '../../../shared/json/codec.ts';
import { isObject } from '../../../shared/json/fields.ts';
import { exactInteger } from '../../../shared/json/integers.ts';

type WithLargeIntegers<T> = T & { largeIntegers?: LargeIntegers | undefined };

const MAX_SAFE = BigInt(Number.MAX_SAFE_INTEGER);
/**
 * The fields that are uint64 in Docker. The range must be enforced, because one out-of-range value would make Go
 * clients fail to decode an entire list.
 */
const UNSIGNED = /\.(forceupdate|maxattempts|maxreplicas|parallelism)$/;
/** Maximum traversal depth, which exceeds that of any spec field. Unknown fields can be nested arbitrarily deep. */
const MAX_DEPTH = 8;

/** Extends an object's codec to 64-bit integers, so that clients read back exactly what they sent. */
export function withLargeIntegers<T extends object>(inner: Codec<T>): Codec<WithLargeIntegers<T>> {
  return {
    decode(json, path) {
      if (!hasBigInt(json)) return inner.decode(json, path);
      const sent = new Map<string, string>();
      const capped = mapLeaves(json, '', (leaf, key) => {
        if (typeof leaf !== 'bigint' || leaf <= MAX_SAFE) return leaf;
        if (leaf >= 2n ** (UNSIGNED.test(key) ? 64n : 63n)) {
          throw new ShoalError(
            'invalid-argument',
            `invalid JSON: ${leaf} in ${path} is out of range`,
          );
        }
        sent.set(key, String(leaf));
        return Number.MAX_SAFE_INTEGER;
      });
      const decoded = inner.decode(capped, path);
      if (sent.size === 0) return decoded;
      // Keep the exact digits only for fields that the codec knows. A large number in an unknown field would otherwise
      // count as a change of the spec.
      const digits: Record<string, string> = {};
      mapLeaves(inner.encode(decoded), '', (_, key) => {
        const value = sent.get(key);
        if (value !== undefined) digits[key] = value;
      });
      return Object.keys(digits).length > 0 ? { ...decoded, largeIntegers: { digits } } : decoded;
    },
    encode(value) {
      const json = inner.encode(value);
      const digits = value.largeIntegers?.digits;
      if (digits === undefined) return json;
      return mapLeaves(json, '', (leaf, key) => {
        const exact = leaf === Number.MAX_SAFE_INTEGER ? digits[key] : undefined;
        return exact === undefined ? leaf : exactInteger(exact);
      });
    },
  };
}

function hasBigInt(json: unknown, depth = 0): boolean {
  if (typeof json !== 'object' || json === null) return typeof json === 'bigint';
  return depth < MAX_DEPTH && Object.values(json).some((child) => hasBigInt(child, depth + 1));
}

/** Copies JSON with each leaf replaced. `key` is the leaf's path in lower case, such as `.containerspec.ulimits.0.hard`. */
function mapLeaves(
  json: unknown,
  key: string,
  replace: (leaf: unknown, key: string) => unknown,
  depth = 0,
): unknown {
  if (depth > MAX_DEPTH) return json;
  const visit = (child: unknown, name: string | number) =>
    mapLeaves(child, `${key}.${name}`.toLowerCase(), replace, depth + 1);
  if (Array.isArray(json)) return json.map(visit);
  if (!isObject(json)) return replace(json, key);
  return Object.fromEntries(
    Object.entries(json).map(([name, child]) => [name, visit(child, name)]),
  );
}
