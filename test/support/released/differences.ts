/**
 * Lists the values of a release's response that the current response lacks or has changed. The current response can
 * have more fields, and can omit an empty value.
 */
export function differences(released: unknown, current: unknown, path = ''): string[] {
  if (isEmpty(released) && isEmpty(current)) return [];
  const isSameKind =
    isObject(released) &&
    isObject(current) &&
    (!Array.isArray(released) || released.length === current.length);
  if (isSameKind)
    return Object.entries(released).flatMap(([key, value]) =>
      differences(value, current[key], `${path}/${key}`),
    );
  return released === current
    ? []
    : [`${path}: ${JSON.stringify(released)} became ${JSON.stringify(current)}`];
}

const isObject = (value: unknown): value is Record<string, unknown> =>
  typeof value === 'object' && value !== null;

const isEmpty = (value: unknown): boolean =>
  !value || (isObject(value) && Object.values(value).every(isEmpty));
