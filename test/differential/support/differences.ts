/** Compares two JSON values field by field. */

export type Difference = Readonly<{
  /** As in `.Mounts[].Source`. Indexes are left out, so a path names a field. */
  path: string;
  docker: unknown;
  shoal: unknown;
}>;

export type CompareOptions = Readonly<{
  /** Path patterns of measurements, such as CPU time. Only their presence and type are compared. */
  measured?: readonly string[];
  /** Path patterns of lists that Docker returns in no fixed order, each with the field to sort by ('' for the whole item). */
  unordered?: Readonly<Record<string, string>>;
}>;

export function differences(
  docker: unknown,
  shoal: unknown,
  options: CompareOptions = {},
  path = '',
): Difference[] {
  const different = [{ path, docker, shoal }];
  if (typeName(docker) !== typeName(shoal)) return different;
  if (Array.isArray(docker) && Array.isArray(shoal)) {
    const isMeasured = options.measured?.includes(`${path}[]`) === true;
    if (docker.length !== shoal.length) return isMeasured ? [] : different;
    const [, field] =
      Object.entries(options.unordered ?? {}).find(([each]) => matchesExactly(each, path)) ?? [];
    const [left, right] = [sorted(docker, field), sorted(shoal, field)];
    return left.flatMap((item, i) => differences(item, right[i], options, `${path}[]`));
  }
  if (isObject(docker) && isObject(shoal)) {
    const keys = new Set([...Object.keys(docker), ...Object.keys(shoal)]);
    return [...keys].flatMap((key) =>
      differences(docker[key], shoal[key], options, `${path}.${key}`),
    );
  }
  if (docker === shoal || options.measured?.some((each) => matches(each, path))) return [];
  return different;
}

/** Reports whether `path` is the field that `pattern` names, or lies below it. `*` matches any characters. */
export function matches(pattern: string, path: string): boolean {
  return new RegExp(`^${toRegExp(pattern)}($|[.[ ])`, 's').test(path);
}

/** Formats a value for a report. */
export function show(value: unknown): string {
  const withBigInts = (_: string, each: unknown) => (typeof each === 'bigint' ? `${each}n` : each);
  return JSON.stringify(value, withBigInts) ?? '(absent)';
}

function matchesExactly(pattern: string, path: string): boolean {
  return new RegExp(`^${toRegExp(pattern)}$`, 's').test(path);
}

function toRegExp(pattern: string): string {
  return pattern.replace(/[.+?^${}()|[\]\\]/g, '\\$&').replaceAll('*', '.*');
}

function sorted(items: readonly unknown[], field: string | undefined): readonly unknown[] {
  if (field === undefined) return items;
  const key = (item: unknown) => show(field !== '' && isObject(item) ? item[field] : item);
  return items.toSorted((a, b) => key(a).localeCompare(key(b)));
}

function isObject(value: unknown): value is Record<string, unknown> {
  return typeName(value) === 'object';
}

function typeName(value: unknown): string {
  if (value === null) return 'null';
  if (typeof value === 'bigint') return 'number';
  return Array.isArray(value) ? 'array' : typeof value;
}
