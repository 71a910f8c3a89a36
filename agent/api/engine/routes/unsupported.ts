import { notSupported } from '../../http/http.ts';
import type { Route } from '../../http/router.ts';

/** Docker endpoints that Shoal does not support yet. Each returns 501 with the name of the missing feature. */
const UNSUPPORTED: readonly (readonly [pattern: string, what: string])[] = [
  ['GET /containers/{id}/checkpoints', 'checkpoints (docker checkpoint)'],
  ['POST /containers/{id}/checkpoints', 'checkpoints (docker checkpoint)'],
  ['DELETE /containers/{id}/checkpoints/{name}', 'checkpoints (docker checkpoint)'],
];

export const unsupportedRoutes: readonly Route[] = UNSUPPORTED.map(([pattern, what]) => [
  pattern,
  () => {
    throw notSupported(what);
  },
]);
