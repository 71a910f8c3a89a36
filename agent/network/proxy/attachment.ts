import { CALLS_TASK_PREFIX, PROXY_TASK_ID, taskNamespace } from '../model/names.ts';
import type { LocalTask } from '../model/types.ts';

/** The start of the warning for a node whose proxy does not work. */
export const PROXY_PROBLEM_PREFIX = 'cannot serve HTTP routes: ';
/** The start of the warning for a node whose proxy serves requests, but cannot reload. */
export const PROXY_CHANGES_PREFIX = 'cannot update its HTTP proxy: ';

/** The parameters of a proxy process that cannot change while it runs. The ports are 0 if it serves only internal routes. */
export type ProxyBinding = Readonly<{ networkId: string; httpPort: number; httpsPort: number }>;

/** Describes the proxy as a task, so that the data plane creates, adopts and repairs its link to the ingress network. */
export function proxyAttachment(networkId: string, address: string): LocalTask {
  return {
    taskId: PROXY_TASK_ID,
    serviceId: '',
    hostname: '',
    attachments: [{ networkId, address: `${address}/32` }],
    hostPorts: [],
  };
}

/** The virtual IPs and ports whose calls go to the proxy, such as `10.0.1.2 . 80`, by network ID. */
export type Diversions = ReadonlyMap<string, readonly string[]>;

/** Describes the proxy's link to a network with internal routes, which is attached like that of a standalone container. */
export function callsAttachment(
  networkId: string,
  address: string,
  diverted: readonly string[],
): LocalTask {
  const interfaceName = `n${networkId.slice(0, 12)}`;
  return {
    ...proxyAttachment(networkId, address),
    taskId: CALLS_TASK_PREFIX + networkId,
    guest: { namespace: taskNamespace(PROXY_TASK_ID), interfaceName, macAddress: '' },
    diverted,
  };
}
