// Before API 1.44, the `MacAddress` of an endpoint was only a result. Watchtower copies it from the old container into its
// requests. Using it would keep the address although the IP address that it was derived from goes to another container.

import { isObject } from '../../../../shared/json/fields.ts';
import type { Call } from '../../http/http.ts';

const REQUESTED_SINCE = 44;

/** Returns a request body without the MAC addresses of the endpoints at `path`, if the API version predates that setting. */
export async function bodyWithoutOldMacs(
  call: Pick<Call, 'api' | 'json'>,
  path: readonly string[],
): Promise<unknown> {
  const body = await call.json();
  return call.api >= REQUESTED_SINCE ? body : without(body, [...path, 'MacAddress']);
}

/** Removes the field at `path`, in which `*` matches any name. Field names are case-insensitive, as in Docker. */
function without(value: unknown, [name = '', ...rest]: readonly string[]): unknown {
  if (!isObject(value)) return value;
  const entries = Object.entries(value).flatMap(([key, inner]) => {
    if (name !== '*' && key.toLowerCase() !== name.toLowerCase()) return [[key, inner]];
    return rest.length === 0 ? [] : [[key, without(inner, rest)]];
  });
  return Object.fromEntries(entries);
}
