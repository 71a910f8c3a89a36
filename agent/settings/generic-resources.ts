import type { GenericResource } from '../../shared/gen/shoal/v1/objects.ts';

/**
 * Parses a node's generic resources in Docker's syntax. `gpu=2` is a count, and `gpu=UUID1` and `gpu=UUID2` are named
 * resources. Throws an Error that names the invalid entry.
 */
export function parseGenericResources(entries: readonly string[]): GenericResource[] {
  const values = new Map<string, Set<string>>();
  for (const entry of entries) {
    const [kind = '', value = '', ...more] = entry.split('=').map((part) => part.trim());
    if (kind === '' || value === '' || more.length > 0) {
      throw new Error(
        `invalid resource "${entry}": expected a count such as "gpu=2", or one "gpu=NAME" per device`,
      );
    }
    values.set(kind, (values.get(kind) ?? new Set()).add(value));
  }
  return [...values].flatMap(([kind, set]) => resourcesOf(kind, [...set]));
}

function resourcesOf(kind: string, values: readonly string[]): GenericResource[] {
  const counts = values.filter((value) => /^[+-]?\d+$/.test(value));
  if (counts.length === 0) {
    return values.map((value) => ({ kind, value: { $case: 'named', value } }));
  }
  const count = Number(counts[0]);
  if (values.length > 1) {
    throw new Error(
      `resource "${kind}" has a count and other values: specify either one count or a list of names`,
    );
  }
  if (count < 0 || !Number.isSafeInteger(count)) {
    throw new Error(
      `invalid resource count "${kind}=${counts[0]}": expected a non-negative integer`,
    );
  }
  return [{ kind, value: { $case: 'discrete', value: count } }];
}
