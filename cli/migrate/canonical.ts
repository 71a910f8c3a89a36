/**
 * Serializes settings so that equivalent settings give the same string. Keys are sorted. Empty arrays and objects are
 * dropped, because daemons differ in whether they include them.
 */
export function canonical(value: unknown): string {
  return JSON.stringify(simplify(value) ?? null);
}

function simplify(value: unknown): unknown {
  if (Array.isArray(value)) return value.length === 0 ? undefined : value.map(simplify);
  if (typeof value !== 'object' || value === null) return value ?? undefined;
  const entries = Object.entries(value)
    .map(([key, each]) => [key, simplify(each)] as const)
    .filter(([, each]) => each !== undefined)
    .sort(([a], [b]) => (a < b ? -1 : 1));
  return entries.length === 0 ? undefined : Object.fromEntries(entries);
}
