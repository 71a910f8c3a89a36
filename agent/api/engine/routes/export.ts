import { containerEvent } from '../../../containers/events/container-events.ts';
import type { Route } from '../../http/router.ts';
import type { EngineDeps } from '../deps.ts';
import { primed } from '../streams/primed.ts';
import { findContainer } from './find-container.ts';

/** `docker export`. */
export function exportRoutes(deps: Pick<EngineDeps, 'runtime' | 'files' | 'events'>): Route[] {
  return [
    [
      'GET /containers/{id}/export',
      async ({ params, signal }) => {
        const { config } = await findContainer(deps.runtime, params.id ?? '');
        const chunks = await primed(await deps.files.export(config.id, signal));
        deps.events.publish(containerEvent(config, 'export'));
        return { kind: 'stream', status: 200, contentType: 'application/octet-stream', chunks };
      },
    ],
  ];
}
