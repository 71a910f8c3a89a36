import { driverServiceOf } from '../../../shared/csi/driver-labels.ts';
import type { Task } from '../../../shared/gen/shoal/v1/objects.ts';
import { usesHostNetwork } from '../../../shared/model/network/host-network.ts';
import { hostnamePrefix } from '../../../shared/model/service/hostname.ts';
import { hasComposeLifecycle } from '../../../shared/model/service/lifecycle.ts';
import { isPreStart } from '../../../shared/model/service/pre-start.ts';
import { expand } from '../../../shared/template/expand.ts';
import { type HostFacts, templateData } from '../../containers/common/task-template.ts';
import { hash32 } from '../../network/model/hash.ts';

const SHORT_ID_CHARS = 12;
/** Maximum length of a DNS label. */
const MAX_HOSTNAME_CHARS = 63;

/** Returns the hostname of a task's container. */
export function hostnameOf(task: Task, host: HostFacts, containerId: string): string {
  const { hostname = '', mounts = [] } = task.spec?.container ?? {};
  if (hostname !== '') return expand(hostname, templateData(task, host));
  // CSI drivers use the hostname as their node id and topology, which must not change with each task.
  const isDriver = driverServiceOf(task.serviceLabels) !== undefined;
  if (usesHostNetwork(task.spec) || isDriver) return host.hostname;
  // Programs that use Docker's API find their own container by passing the hostname as its id.
  const usesEngine = mounts.some(({ source }) => source.endsWith('/docker.sock'));
  const isStable = hasComposeLifecycle(task.serviceLabels) && !isPreStart(task) && !usesEngine;
  return isStable ? slotHostname(task) : containerId.slice(0, SHORT_ID_CHARS);
}

/**
 * Returns a name such as `shop-db-1`, which all tasks of a slot share. Programs such as RabbitMQ name their data after
 * the hostname, so the result for a given service and slot must never change.
 */
function slotHostname({ serviceName, slot, nodeId }: Task): string {
  const service = hostnamePrefix(serviceName);
  const suffix = slot > 0 ? `-${slot}` : `-${nodeId.slice(0, SHORT_ID_CHARS)}`;
  if (service.length + suffix.length <= MAX_HOSTNAME_CHARS) return service + suffix;
  const tail = `-${hash32(serviceName, 0).toString(16)}${suffix}`;
  return service.slice(0, MAX_HOSTNAME_CHARS - tail.length) + tail;
}
