// A task with the label `shoal.network-of` joins the network namespace of another service's task, the owner. The namespace
// can lose its interfaces when the owner stops, so the task then fails. Its next run or its replacement joins the owner again.

import { ShoalError } from '../../../shared/errors.ts';
import type { Task } from '../../../shared/gen/shoal/v1/objects.ts';
import { NETWORK_OF_LABEL } from '../../../shared/labels/names.ts';
import { isPreStart } from '../../../shared/model/service/pre-start.ts';
import { isWanted } from '../../../shared/model/service/task-state.ts';
import type { ContainerConfig, Runtime } from '../../containers/runtime/types.ts';
import { isUp } from '../../containers/standalone/container-status.ts';

/** A task on this node whose process has started. */
export type StartedTask = Readonly<{ task: Task; containerId: string }>;

export type SharedNetworkDeps = Readonly<{
  runtime: Pick<Runtime, 'get'>;
  startedTasks(): readonly StartedTask[];
}>;

/** Returns the name of the service whose network namespace the task joins, if any. */
export function networkOwnerName({ spec }: Task): string | undefined {
  return spec?.container?.labels[NETWORK_OF_LABEL];
}

/**
 * Returns the container of a running task of the service, preferring the same slot and then the newest spec. Throws
 * `unavailable` while there is none on this node.
 */
export async function findNetworkOwner(
  deps: SharedNetworkDeps,
  service: string,
  slot: number,
): Promise<ContainerConfig> {
  const [best] = deps
    .startedTasks()
    .filter(
      ({ task }) =>
        task.serviceName === service && isWanted(task.desiredState) && !isPreStart(task),
    )
    .sort(
      ({ task: a }, { task: b }) =>
        Number(b.slot === slot) - Number(a.slot === slot) || b.specVersion - a.specVersion,
    );
  const owner = best && (await deps.runtime.get(best.containerId));
  if (owner === undefined || !isUp(owner)) {
    throw new ShoalError('unavailable', `no task of ${service} is running on this node`);
  }
  if (owner.config.network.mode === 'none') {
    throw new ShoalError(
      'failed-precondition',
      `cannot join the network of ${service}, because it has the network none`,
    );
  }
  return owner.config;
}

/** Returns the configuration with the owner's network namespace, host name and name resolution, as in Docker. */
export function inNetworkOf(config: ContainerConfig, owner: ContainerConfig): ContainerConfig {
  const { network, hostname, hosts, resolvConf } = owner;
  return {
    ...config,
    network:
      network.mode === 'netns' ? { mode: 'netns', path: network.path, endpoints: [] } : network,
    networkOwnerId: owner.networkOwnerId ?? owner.id,
    hostname,
    hosts,
    resolvConf,
  };
}
