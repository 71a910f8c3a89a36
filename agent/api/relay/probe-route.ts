import { parseJson } from '../../../shared/json/fields.ts';
import { type Probe, probeJson, ROUTE_PROBE_PATH } from '../../../shared/model/http/probe.ts';
import { type Call, json } from '../http/http.ts';
import type { Route } from '../http/router.ts';

/** Returns the route with which the leader makes this node's proxy send a probe. The response is the task's status. */
export function probeRoutes(send: (probe: Probe, signal: AbortSignal) => Promise<number>): Route[] {
  const probe = async ({ query, signal }: Call) =>
    json(await send(probeJson.decode(parseJson(query.get('probe') ?? ''), ''), signal));
  return [[`POST ${ROUTE_PROBE_PATH}`, probe]];
}
