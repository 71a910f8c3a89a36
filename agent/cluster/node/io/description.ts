import { cpus, totalmem } from 'node:os';
import { NANO_CPUS_PER_CPU } from '../../../../shared/docker/units.ts';
import { type GenericResource, NodeDescription } from '../../../../shared/gen/shoal/v1/objects.ts';
import { runCheckedSync } from '../../../../shared/io/run-program.ts';
import { LOG_DRIVERS } from '../../../../shared/model/logging/log-driver.ts';
import { SHOAL_VERSION } from '../../../../shared/version.ts';
import { RETIRED_CAPABILITIES } from '../../../../shared/version-gates/retired.ts';
import { FEATURES } from '../../../../shared/version-gates/table.ts';
import { ENGINE_VERSION } from '../../../api/engine/version.ts';
import { isOwnBridge } from '../../../network/bridge/names.ts';
import { ownInterfaces } from '../../../network/floating/io/own-interfaces.ts';
import { networkFeatures } from '../../../network/kernel/io/network-features.ts';
import { VXLAN_OVERHEAD_BYTES } from '../../../network/model/encryption.ts';
import { MESH_LINK } from '../../../network/model/names.ts';
import type { InterfaceAddress } from '../address.ts';

const DEFAULT_MTU = 1500;
const PLUGINS = [
  'Network/overlay',
  'Network/bridge',
  'Network/macvlan',
  'Network/ipvlan',
  'Network/host',
  'Network/null',
  'Volume/local',
  ...LOG_DRIVERS.filter((name) => name !== 'none').map((name) => `Log/${name}`),
];
const ARCHITECTURES: Readonly<Record<string, string>> = { x64: 'x86_64', arm64: 'aarch64' };

/** Returns this host's IPv4 addresses, except floating addresses and those of Shoal's bridges and of the mesh, which cannot be advertised. */
export function hostInterfaces(): InterfaceAddress[] {
  return ownInterfaces().flatMap(([name, addresses]) =>
    addresses
      .filter(({ family }) => family === 'IPv4' && !isOwnBridge(name) && name !== MESH_LINK)
      .map(({ address, internal }) => ({ name, address, internal })),
  );
}

/** Returns the description that this host reports to the cluster. */
export function describeHost(options: {
  hostname: string;
  labels: Readonly<Record<string, string>>;
  genericResources: readonly GenericResource[];
  dataPathAddress: string;
}): NodeDescription {
  return NodeDescription.fromPartial({
    hostname: options.hostname,
    platform: { architecture: ARCHITECTURES[process.arch] ?? process.arch, os: 'linux' },
    resources: {
      nanoCpus: cpus().length * NANO_CPUS_PER_CPU,
      memoryBytes: totalmem(),
      generic: [...options.genericResources],
    },
    engineVersion: ENGINE_VERSION,
    shoalVersion: SHOAL_VERSION,
    features: [...FEATURES],
    engineLabels: { ...options.labels },
    plugins: PLUGINS,
    networkFeatures: [...RETIRED_CAPABILITIES, ...networkFeatures()],
    dataPathAddress: options.dataPathAddress,
    overlayMtu: underlayMtu(options.dataPathAddress) - VXLAN_OVERHEAD_BYTES,
  });
}

/**
 * Returns the MTU of the interface that has the address or, behind NAT, the default route. The gateways that translate
 * public addresses carry no jumbo frames, even if the interface does.
 */
function underlayMtu(address: string): number {
  const own = hostInterfaces().find((candidate) => candidate.address === address);
  if (own !== undefined) return linkMtu(own.name);
  const name = firstOf<{ dev?: string }>('-4', 'route', 'show', 'default')?.dev;
  return Math.min(linkMtu(name), DEFAULT_MTU);
}

function linkMtu(name: string | undefined): number {
  if (name === undefined) return DEFAULT_MTU;
  // Do not read /sys, because a daemon in a network namespace may see the /sys of another namespace.
  return firstOf<{ mtu?: number }>('link', 'show', 'dev', name)?.mtu ?? DEFAULT_MTU;
}

/** Returns the first item that an `ip` command lists. */
function firstOf<Item>(...args: string[]): Item | undefined {
  const items: unknown = JSON.parse(runCheckedSync('ip', ['-j', ...args]));
  return Array.isArray(items) ? items[0] : undefined;
}
