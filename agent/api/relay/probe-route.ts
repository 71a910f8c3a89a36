import { parseJson } from '../../../shared/json/fields.ts';
import {
  PROBE_TIMEOUT_MS,
  type Probe,
  type ProbeResponse,
  probeJson,
  probeResponseJson,
  ROUTE_PROBE_PATH,
} from '../../../shared/model/http/probe.ts';
import type { Runtime } from '../../containers/runtime/types.ts';
import { type Call, HttpError, json } from '../http/http.ts';
import type { Route } from '../http/router.ts';

type Request = [probe: Probe, signal: AbortSignal, timeoutMs: number];

export type ProbeRouteDeps = Readonly<{
  runtime: Pick<Runtime, 'get'>;
  throughProxy(...request: Request): Promise<ProbeResponse>;
  inNamespaceOf(pid: number, ...request: Request): Promise<ProbeResponse>;
}>;

/** Returns the route with which the leader makes this node send a probe, through its proxy or to one of its tasks. */
export function probeRoutes({ runtime, throughProxy, inNamespaceOf }: ProbeRouteDeps): Route[] {
  const pidOf = async (id: string) => {
    const container = await runtime.get(id);
    if (container?.state.status !== 'running' || container.config.standalone !== undefined)
      throw new HttpError(409, `container ${id} is not a running task`);
    return container.state.pid;
  };
  const handle = async ({ query, signal }: Call) => {
    const probe = probeJson.decode(parseJson(query.get('probe') ?? ''), '');
    const [id, timeout] = [query.get('container'), query.get('timeout')];
    const timeoutMs = Math.min(Number(timeout) || PROBE_TIMEOUT_MS, PROBE_TIMEOUT_MS);
    const response = await (id === null
      ? throughProxy(probe, signal, timeoutMs)
      : inNamespaceOf(await pidOf(id), probe, signal, timeoutMs));
    return json(probeResponseJson.encode(response));
  };
  return [[`POST ${ROUTE_PROBE_PATH}`, handle]];
}
