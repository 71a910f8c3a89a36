import type { NetworkJson } from '../../shared/docker/api/engine.ts';
import { type Cidr, cidrContains, parseCidr } from '../../shared/model/network/cidr.ts';
import { optionEffect } from '../../shared/model/network/network-options.ts';

export type AddressPools = Readonly<{ pools: readonly string[]; subnetSize: number }>;

export type ConvertedNetwork = Readonly<{
  body: object;
  problems: readonly string[];
  notes: readonly string[];
}>;

/** The VXLAN ID option, which Docker allocates and adds to an overlay network automatically. */
const ALLOCATED = 'com.docker.network.driver.overlay.vxlanid_list';
const BRIDGE_NAME = 'com.docker.network.bridge.name';

/** Reports whether a network is one that Docker creates automatically. */
export function isBuiltIn({ Name, Ingress }: NetworkJson): boolean {
  return ['bridge', 'host', 'none', 'docker_gwbridge'].includes(Name) || Ingress === true;
}

/**
 * Converts a Docker network to the body of `POST /networks/create`. Docker's API does not distinguish a requested
 * subnet from an allocated one, so a subnet from the cluster's address pools counts as allocated and is allocated
 * again. `sharesHost` means that Docker runs on the same host, where its bridges already use their subnets and names.
 */
export function convertNetwork(
  network: NetworkJson,
  pools: AddressPools,
  sharesHost: boolean,
): ConvertedNetwork {
  const { Name, Driver, Internal, Attachable, EnableIPv6, IPAM, Labels, ConfigOnly, ConfigFrom } =
    network;
  const problems: string[] = [];
  if (!ConfigOnly && !['overlay', 'bridge', 'macvlan', 'ipvlan'].includes(Driver)) {
    problems.push(`the network driver "${Driver}" is not supported`);
  }
  if (!['', 'default'].includes(IPAM?.Driver ?? '')) {
    problems.push(`the IPAM driver "${IPAM?.Driver}" is not supported`);
  }
  const isNodeLocal = Driver !== 'overlay' && network.Scope === 'swarm';
  const common = {
    Name,
    Driver,
    Internal,
    Attachable: Driver === 'overlay' && Attachable,
    Labels: Labels ?? {},
    ...(isNodeLocal && { Scope: 'swarm' }),
    ...(ConfigOnly && { ConfigOnly }),
  };
  if (ConfigFrom?.Network) {
    if (Driver === 'bridge' && sharesHost) {
      problems.push(
        `a Docker bridge on this host already uses the subnet of ${ConfigFrom.Network}: create this network manually with a different subnet`,
      );
    }
    const notes = isNodeLocal
      ? [
          `requires the configuration network ${ConfigFrom.Network} on every host: run this command on each host first`,
        ]
      : [];
    return { body: { ...common, ConfigFrom }, problems, notes };
  }
  const isBridge = Driver === 'bridge';
  const requested = (IPAM?.Config ?? []).filter(
    ({ Subnet = '' }) => !isAllocatedSubnet(Subnet, pools),
  );
  const Config =
    isBridge && sharesHost ? [] : Driver === 'overlay' ? requested : (IPAM?.Config ?? []);
  const left = isBridge && sharesHost ? [ALLOCATED, BRIDGE_NAME] : [ALLOCATED];
  const options = Object.entries(network.Options ?? {}).filter(([key]) => !left.includes(key));
  for (const [option, value] of options) {
    if (Driver === 'overlay' && optionEffect(option, value) === 'missing') {
      problems.push(`the option "${option}" is not supported`);
    }
  }
  return {
    body: {
      ...common,
      EnableIPv6,
      Options: Object.fromEntries(options),
      ...(Config.length > 0 && { IPAM: { Driver: 'default', Config } }),
    },
    problems,
    notes:
      isBridge && sharesHost
        ? ['gets a different subnet, because a Docker bridge on this host uses the original subnet']
        : [],
  };
}

function isAllocatedSubnet(subnet: string, { pools, subnetSize }: AddressPools): boolean {
  const cidr = parseCidr(subnet);
  if (cidr?.prefix !== subnetSize) return false;
  const ranges = pools.map(parseCidr).filter((pool): pool is Cidr => pool !== undefined);
  return ranges.some((pool) => cidrContains(pool, { family: cidr.family, value: cidr.base }));
}
