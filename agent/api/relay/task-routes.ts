import type { Runtime } from '../../containers/runtime/types.ts';
import { type Call, HttpError } from '../http/http.ts';
import type { Route } from '../http/router.ts';
import { isExecCall, TASK_CALLS } from './task-calls.ts';

/**
 * Returns the routes that managers can call on this host. They are restricted to TASK_CALLS and to the containers of
 * tasks.
 */
export function taskRoutes(routes: readonly Route[], runtime: Pick<Runtime, 'get'>): Route[] {
  const execJson = new Map(routes).get('GET /exec/{id}/json');
  const containerOf = async (pattern: string, call: Call): Promise<string> => {
    if (!isExecCall(pattern)) return call.params.id ?? '';
    const reply = await execJson?.(call);
    const { ContainerID = '' } = (reply?.kind === 'json' ? reply.body : {}) as {
      ContainerID?: string;
    };
    return ContainerID;
  };
  return routes
    .filter(([pattern]) => Object.hasOwn(TASK_CALLS, pattern))
    .map(([pattern, handler]) => [
      pattern,
      async (call) => {
        const id = await containerOf(pattern, call);
        const container = await runtime.get(id);
        if (container === undefined || container.config.standalone !== undefined) {
          throw new HttpError(404, `No such container: ${id}`);
        }
        return handler(call);
      },
    ]);
}
