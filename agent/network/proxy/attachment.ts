import { PROXY_TASK_ID } from '../model/names.ts';
import type { LocalTask } from '../model/types.ts';

/** The start of the warning for a node whose proxy does not work. */
export const PROXY_PROBLEM_PREFIX = 'cannot serve HTTP routes: ';
/** The start of the warning for a node whose proxy serves requests, but cannot reload. */
export const PROXY_CHANGES_PREFIX = 'cannot update its HTTP proxy: ';

/** The parameters of a proxy process that cannot change while it runs. */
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
