import { aborted } from '../../../../shared/async/abort.ts';
import { type Call, HttpError, RAW_STREAM, type Reply } from '../../http/http.ts';
import type { Route } from '../../http/router.ts';
import type { EngineDeps } from '../deps.ts';
import { findContainer } from './find-container.ts';

type Deps = Pick<EngineDeps, 'linkToPort' | 'runtime'>;

/** Route that connects to a port in a container, whether or not it is published. Docker has no equivalent. */
export function portRoutes(deps: Deps): Route[] {
  return [['GET /containers/{id}/ports/{port}', (call) => connectToPort(deps, call)]];
}

async function connectToPort(deps: Deps, { params, signal }: Call): Promise<Reply> {
  const port = Number(params.port);
  if (!Number.isInteger(port) || port < 1 || port > 65_535) {
    throw new HttpError(400, `invalid port "${params.port}": use a number from 1 to 65535`);
  }
  const { config, state } = await findContainer(deps.runtime, params.id ?? '');
  if (state.status !== 'running') {
    throw new HttpError(409, `container ${config.id} is not running`);
  }
  const server = await deps.linkToPort(state.pid, port);
  return {
    kind: 'hijack',
    contentType: RAW_STREAM,
    run: async (client) => {
      const sent = (async () => {
        for await (const data of client.input()) await server.write(data);
        server.end();
      })();
      sent.catch(() => server.close());
      // In the client's input stream, a disconnect looks the same as a half-close. Close the connection to the
      // container's port explicitly, so that the container does not keep sending.
      aborted(signal).then(() => server.close());
      try {
        for await (const data of server.output()) await client.write(data);
        // The server may have closed only its sending side.
        if (client.endOutput === undefined) return;
        client.endOutput();
        await server.wait();
      } catch (error) {
        if (!signal.aborted) throw error;
      } finally {
        server.close();
      }
    },
  };
}
