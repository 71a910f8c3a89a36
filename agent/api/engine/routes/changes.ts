import type { Change } from '../../../containers/files/changes.ts';
import { HttpError, json } from '../../http/http.ts';
import type { Route } from '../../http/router.ts';
import type { EngineDeps } from '../deps.ts';
import { findContainer } from './find-container.ts';

const KINDS: Readonly<Record<Change['kind'], number>> = { changed: 0, added: 1, deleted: 2 };

/** `docker diff`, and the summaries of written and hidden files that Docker's API lacks. */
export function changeRoutes(deps: Pick<EngineDeps, 'runtime' | 'files'>): Route[] {
  return [
    [
      'GET /containers/{id}/changes',
      async ({ params, signal }) => {
        const { config } = await findContainer(deps.runtime, params.id ?? '');
        const changes = await deps.files.changes(config.id, signal);
        return json(changes.map(({ kind, path }) => ({ Path: path, Kind: KINDS[kind] })));
      },
    ],
    [
      'GET /containers/{id}/written-files',
      async ({ params, query, signal }) => {
        const { config } = await findContainer(deps.runtime, params.id ?? '');
        const readyAtMs = Number(query.get('ready') ?? 0);
        if (!Number.isSafeInteger(readyAtMs))
          throw new HttpError(400, 'ready must be a Unix time in milliseconds');
        return json(await deps.files.written(config.id, signal, readyAtMs));
      },
    ],
    [
      'GET /containers/{id}/hidden-files',
      async ({ params, signal }) => {
        const { config } = await findContainer(deps.runtime, params.id ?? '');
        return json(await deps.files.hidden(config.id, signal));
      },
    ],
  ];
}
