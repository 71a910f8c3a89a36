import { HttpError, json, notSupported } from '../../http/http.ts';
import type { Route } from '../../http/router.ts';

/** Docker endpoints that Shoal does not support yet. Each returns 501 with the name of the missing feature. */
const UNSUPPORTED: readonly (readonly [pattern: string, what: string])[] = [
  ['GET /containers/{id}/checkpoints', 'checkpoints (docker checkpoint)'],
  ['POST /containers/{id}/checkpoints', 'checkpoints (docker checkpoint)'],
  ['DELETE /containers/{id}/checkpoints/{name}', 'checkpoints (docker checkpoint)'],
  ['GET /plugins/privileges', 'plugins (docker plugin)'],
  ['POST /plugins/pull', 'plugins (docker plugin)'],
  ['POST /plugins/create', 'plugins (docker plugin)'],
  ['DELETE /plugins/{name*}', 'plugins (docker plugin)'],
  ['POST /plugins/{name*}/{verb}', 'plugins (docker plugin)'],
];

export const unsupportedRoutes: readonly Route[] = [
  ['GET /plugins', () => json([])],
  [
    // Return 404 instead of 501, because `docker inspect` tries this endpoint before secrets and configs.
    'GET /plugins/{name*}/json',
    ({ params }) => {
      throw new HttpError(404, `plugin "${params.name}" not found`);
    },
  ],
  ...UNSUPPORTED.map(
    ([pattern, what]): Route => [
      pattern,
      () => {
        throw notSupported(what);
      },
    ],
  ),
];
