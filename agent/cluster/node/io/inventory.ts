import { type Dirent, readdirSync, statSync } from 'node:fs';
import type { HostInventory, Resources } from '../../../../shared/gen/shoal/v1/objects.ts';
import type { Log } from '../../../../shared/log.ts';
import {
  distinctGpus,
  GPU_RESOURCE,
  isListedDevice,
} from '../../../../shared/model/container/devices.ts';
import { canonicalHostAddress } from '../../../../shared/model/network/port-address.ts';
import { cdiDeviceNames } from '../../../containers/runtime/spec/cdi.ts';
import { readCdiSpecs } from '../../../containers/runtime/spec/io/devices.ts';
import { isOwnBridge } from '../../../network/bridge/names.ts';
import { ownInterfaces } from '../../../network/floating/io/own-interfaces.ts';

/** Maximum length of each list, because node descriptions are stored in the Raft log. */
const MAX_ENTRIES = 512;

/** Reads the addresses and devices of this host that tasks can require. */
export function readInventory(log: Log): HostInventory {
  const limited = (entries: readonly string[]) =>
    [...new Set(entries)].sort().slice(0, MAX_ENTRIES);
  const devices = devicesIn('/dev');
  return {
    addresses: limited(hostAddresses()),
    devices: devices.length > MAX_ENTRIES ? [] : limited(devices),
    cdiDevices: limited(cdiDeviceNames(readCdiSpecs(log))),
  };
}

/** Returns the node's resources with a generic resource for each GPU in its CDI files. */
export function withGpus(
  resources: Resources | undefined,
  { cdiDevices }: HostInventory,
): Resources | undefined {
  const gpus = distinctGpus(cdiDevices).map((value) => ({
    kind: GPU_RESOURCE,
    value: { $case: 'named', value } as const,
  }));
  return resources && { ...resources, generic: [...resources.generic, ...gpus] };
}

function hostAddresses(): string[] {
  return ownInterfaces()
    .flatMap(([name, addresses]) => (isOwnBridge(name) ? [] : addresses))
    .flatMap(({ address }) => canonicalHostAddress(address) ?? [])
    .filter((address) => !/^(127\.|169\.254\.|fe80:|::1$)/.test(address));
}

function devicesIn(directory: string): string[] {
  try {
    return readdirSync(directory, { withFileTypes: true }).flatMap((entry) => {
      const path = `${directory}/${entry.name}`;
      if (!isListedDevice(path)) return [];
      if (entry.isDirectory()) return devicesIn(path);
      return isDevice(entry, path) ? [path] : [];
    });
  } catch {
    return []; // The directory was removed together with its last device.
  }
}

function isDevice(entry: Dirent, path: string): boolean {
  try {
    // The directory entry of a bind-mounted device is the regular file below the mount.
    const stat = entry.isSymbolicLink() || entry.isFile() ? statSync(path) : entry;
    return stat.isCharacterDevice() || stat.isBlockDevice();
  } catch {
    return false; // The device was unplugged, or the path is a broken link.
  }
}
