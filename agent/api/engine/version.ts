import { type Call, HttpError } from '../http/http.ts';

export const MAX_MINOR = 51;
const MIN_MINOR = 24;
export const API_VERSION = `1.${MAX_MINOR}`;
export const MIN_API_VERSION = `1.${MIN_MINOR}`;
/** The Docker release that implements `API_VERSION`. Clients compare it to decide which features they can use. */
export const ENGINE_VERSION = '28.5.2';

/**
 * Reports whether the response must omit a field that Docker removed in API 1.`minor`. A request without an API version
 * in the path keeps such fields, so that scripts that read them do not break.
 */
export function removedIn(call: Pick<Call, 'api' | 'hasVersion'>, minor: number): boolean {
  return call.hasVersion && call.api >= minor;
}

/**
 * Splits a path such as `/v1.41/containers/json` into the API version and the rest. A path without a version uses the
 * newest version. Throws HttpError 400.
 */
export function splitVersion(path: string): { api: number; path: string } {
  const match = /^\/v(\d+)\.(\d+)(\/.*)$/.exec(path);
  if (match === null) return { api: MAX_MINOR, path };
  const major = Number(match[1]);
  const minor = Number(match[2]);
  const requested = `${major}.${minor}`;
  if (major > 1 || (major === 1 && minor > MAX_MINOR)) {
    throw new HttpError(
      400,
      `client version ${requested} is too new. Maximum supported API version is ${API_VERSION}`,
    );
  }
  if (major < 1 || minor < MIN_MINOR) {
    throw new HttpError(
      400,
      `client version ${requested} is too old. Minimum supported API version is ${MIN_API_VERSION}, please upgrade your client to a newer version`,
    );
  }
  return { api: minor, path: match[3] ?? '/' };
}
