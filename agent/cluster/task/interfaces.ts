// Derives interface names and sysctls from the `driver-opt` settings of a task's networks.
import type { Task } from '../../../shared/gen/shoal/v1/objects.ts';
import { isAlsoOnBridge } from '../../../shared/model/network/bridged.ts';
import {
  type EndpointOptions,
  endpointSysctls,
  INTERFACE_OPTION,
  sysctlsOn,
} from '../../../shared/model/network/endpoint-options.ts';
import { EGRESS_NETWORK } from '../../network/model/names.ts';
import type { InterfaceNames, TaskNetworking } from '../../network/model/types.ts';

/**
 * Returns the interface name for each network, or undefined if the service names no interface. Unnamed interfaces get
 * the unused names from eth0, eth1, … in attachment order.
 */
export function interfaceNames(task: Task): InterfaceNames | undefined {
  const idsOf = (isOverlay: boolean) =>
    task.networks
      .filter(({ addresses }) => addresses.length > 0 === isOverlay)
      .map(({ networkId }) => networkId);
  const hasEgress = task.networks.length === 0 || isAlsoOnBridge(task.spec?.networks);
  const ids = [...idsOf(true), ...(hasEgress ? [EGRESS_NETWORK] : []), ...idsOf(false)];
  const requested = ids.map((id) => optionsOf(task, id)[INTERFACE_OPTION]);
  if (requested.every((name) => name === undefined)) return undefined;
  const free = ids.map((_, index) => `eth${index}`).filter((name) => !requested.includes(name));
  return Object.fromEntries(ids.map((id, index) => [id, requested[index] ?? free.shift()]));
}

export function interfaceSysctls(
  task: Task,
  networking: TaskNetworking | undefined,
): TaskNetworking['sysctls'] {
  return Object.fromEntries(
    (networking?.interfaces ?? []).flatMap(({ networkId, name }) =>
      Object.entries(sysctlsOn(name, endpointSysctls(optionsOf(task, networkId)))),
    ),
  );
}

function optionsOf({ spec }: Task, networkId: string): EndpointOptions {
  return spec?.networks.find(({ target }) => target === networkId)?.driverOptions ?? {};
}
