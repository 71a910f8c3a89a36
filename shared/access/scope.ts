/**
 * An access limit of a user or token. It selects the objects whose name starts with one of the prefixes, or that have
 * one of the labels.
 */
export type Limit = Readonly<{
  prefixes: readonly string[];
  /** `key` or `key=value`. */
  labels: readonly string[];
}>;

/**
 * The limits on the objects that a caller can access, such as the limit of a user and the limit of the token in use. An
 * object is in scope if every limit includes it.
 */
export type Scope = readonly Limit[];

export type Named = Readonly<{ name: string; labels: Readonly<Record<string, string>> }>;

export const WHOLE_CLUSTER: Scope = [];

/** Combines access restrictions into a scope. A restriction that lists no name prefixes and no labels is ignored. */
export function scopeOf(...limits: readonly (Limit | undefined)[]): Scope {
  return limits.filter(
    (limit) => limit !== undefined && limit.prefixes.length + limit.labels.length > 0,
  ) as Limit[];
}

export function isInScope(scope: Scope, object: Named): boolean {
  return scope.every(({ prefixes, labels }) => {
    const hasPrefix = prefixes.some((prefix) => object.name.startsWith(prefix));
    return hasPrefix || labels.some((label) => hasLabel(object.labels, label));
  });
}

function hasLabel(labels: Named['labels'], wanted: string): boolean {
  const at = wanted.indexOf('=');
  if (at < 0) return Object.hasOwn(labels, wanted);
  const key = wanted.slice(0, at);
  return Object.hasOwn(labels, key) && labels[key] === wanted.slice(at + 1);
}
