import type { Clock } from '../../../shared/clock.ts';
import { parseJson } from '../../../shared/json/fields.ts';
import {
  TASK_COMMAND_PATH,
  TASK_COMMAND_TIMEOUT_MS,
  taskCommandJson,
  taskCommandResultJson,
} from '../../../shared/model/container/task-command.ts';
import { execInContainer } from '../../containers/common/exec-in-container.ts';
import type { Runtime } from '../../containers/runtime/types.ts';
import { type Call, HttpError, json } from '../http/http.ts';
import type { Route } from '../http/router.ts';

type Deps = Readonly<{ runtime: Pick<Runtime, 'get' | 'exec'>; clock: Clock }>;

const OUTPUT_BYTES = 16 << 10;

/** Returns the route on which the leader runs a command in a task of this node. */
export function taskCommandRoutes(deps: Deps): Route[] {
  const handle = async (call: Call) => {
    // The leader's requests have no content type.
    const body = Buffer.concat(await Array.fromAsync(call.body())).toString();
    const { containerId, command, input } = taskCommandJson.decode(parseJson(body), '');
    const container = await deps.runtime.get(containerId);
    if (container?.state.status !== 'running' || container.config.standalone !== undefined)
      throw new HttpError(409, `container ${containerId} is not a running task`);
    const options = { timeoutMs: TASK_COMMAND_TIMEOUT_MS, outputBytes: OUTPUT_BYTES, input };
    // The command outlives the request, so that a change of leader does not leave it waiting for its input.
    const never = new AbortController().signal;
    const result = await execInContainer(deps, containerId, command, options, never);
    if (result.kind === 'ended') return json(taskCommandResultJson.encode(result));
    throw new HttpError(
      500,
      result.kind === 'late' ? 'the command has not finished in time' : result.message,
    );
  };
  return [[`POST ${TASK_COMMAND_PATH}`, handle]];
}
