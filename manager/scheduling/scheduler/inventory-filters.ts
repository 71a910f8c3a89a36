import type { HostInventory, Task } from '../../../shared/gen/shoal/v1/objects.ts';
import {
  containerOptions,
  usesContainerOptions,
} from '../../../shared/model/container/container-options.ts';
import { gpusAmong, isListedDevice } from '../../../shared/model/container/devices.ts';
import { hostAddressesOf, isLoopbackAddress } from '../../../shared/model/network/port-address.ts';
import { type Filter, unmet } from './filter.ts';

/**
 * Returns a filter for each host address, device and GPU that the task requires. A node with too many devices to
 * list passes, and its agent rejects the task if the device is missing.
 */
export function inventoryFilters({ ports, spec }: Task): Filter[] {
  const addresses = new Set(
    ports.flatMap(hostAddressesOf).filter((each) => !isLoopbackAddress(each)),
  );
  const filters = [...addresses].map((address) =>
    requires(`address ${address}`, (has) => has.addresses.includes(address)),
  );
  if (!usesContainerOptions(spec)) return filters;
  const { devices, cdiDevices, gpus } = containerOptions(spec?.container?.labels);
  const paths = devices.map(({ source }) => source.replace(/\/$/, '')).filter(isListedDevice);
  return [
    ...filters,
    ...paths.map((path) => requires(`device ${path}`, (has) => hasDevice(has, path))),
    ...cdiDevices.map((name) =>
      requires(`CDI device ${name}`, (has) => has.cdiDevices.includes(name)),
    ),
    ...gpus.map((id) =>
      requires(id === 'all' ? 'GPU in a CDI file' : `GPU ${id} in a CDI file`, (has) =>
        gpusAmong(has.cdiDevices).some((name) => id === 'all' || name.endsWith(`=${id}`)),
      ),
    ),
  ];
}

/** Reports whether the path is a device of the node, or a directory that contains one. */
function hasDevice({ devices }: HostInventory, path: string): boolean {
  return (
    devices.length === 0 || devices.some((each) => each === path || each.startsWith(`${path}/`))
  );
}

function requires(what: string, isPresent: (inventory: HostInventory) => boolean): Filter {
  return {
    key: `inventory ${what}`,
    isStatic: true,
    changes: false,
    passes: ({ node }) => {
      const inventory = node.description?.inventory;
      return inventory !== undefined && isPresent(inventory);
    },
    explain: unmet('inventory', what),
    detail: () => ({ code: 'inventory-missing', item: what }),
  };
}
