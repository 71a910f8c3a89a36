import { HttpError } from '../http/http.ts';
import type { Route } from '../http/router.ts';

/**
 * Rejects requests to `/session` and `/grpc` that do not upgrade to HTTP/2. `io/server.ts` serves the requests that do.
 */
export const buildkitRoutes: readonly Route[] = ['POST /session', 'POST /grpc'].map((pattern) => [
  pattern,
  () => {
    throw new HttpError(400, `${pattern} requires a BuildKit client, which sends "Upgrade: h2c"`);
  },
]);
