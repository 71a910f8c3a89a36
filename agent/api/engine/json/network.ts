import { ShoalError } from '../../../../shared/errors.ts';
import type { IpamConfig, Network, NetworkSpec } from '../../../../shared/gen/shoal/v1/objects.ts';
import {
  type Codec,
  fieldNotSupported,
  flag,
  list,
  maybe,
  sparse,
  struct,
  text,
  textMap,
} from '../../../../shared/json/codec.ts';
import { VXLAN_OPTION } from '../../../../shared/model/network/network-options.ts';
import type { LocalDriver } from '../../../../shared/model/network/node-local.ts';
import type { HostNetwork, HostNetworkSpec } from '../../../network/bridge/types.ts';
import type { Call } from '../../http/http.ts';
import { orNull, rfc3339, ZERO_TIME } from './meta.ts';

const ipamConfig: Codec<IpamConfig> = struct<IpamConfig>({
  subnet: ['Subnet', sparse(text)],
  range: ['IPRange', sparse(text)],
  gateway: ['Gateway', sparse(text)],
  auxAddresses: ['AuxiliaryAddresses', sparse(textMap)],
});

type WireIpam = {
  driver: string;
  config: IpamConfig[];
  options: Record<string, string> | undefined;
};

/** The body of `POST /networks/create`, for a cluster network or a host-local network. */
export type NetworkRequest = Omit<NetworkSpec, 'ipam' | 'configFrom'> & {
  configOnly: boolean;
  configFrom: { network: string } | undefined;
  scope: string;
  ipv4: boolean | undefined;
  ipam: WireIpam | undefined;
};

export const networkRequest: Codec<NetworkRequest> = struct<NetworkRequest>({
  name: ['Name', text],
  labels: ['Labels', textMap],
  driver: ['Driver', text],
  driverOptions: ['Options', textMap],
  scope: ['Scope', text],
  configOnly: ['ConfigOnly', flag],
  configFrom: ['ConfigFrom', maybe(struct<{ network: string }>({ network: ['Network', text] }))],
  internal: ['Internal', flag],
  attachable: ['Attachable', flag],
  ingress: ['Ingress', flag],
  ipv4: ['EnableIPv4', maybe(flag)],
  ipv6: ['EnableIPv6', flag],
  ipam: [
    'IPAM',
    maybe(
      struct<WireIpam>({
        driver: ['Driver', text],
        config: ['Config', list(ipamConfig)],
        options: ['Options', maybe(textMap)],
      }),
    ),
  ],
});

/** Returns the spec of a cluster network. Throws ShoalError `unimplemented` for unsupported settings. */
export function clusterNetworkSpec(request: NetworkRequest): NetworkSpec {
  const { scope, ipv4: _, ipam: _ipam, configOnly: _only, configFrom: _from, ...spec } = request;
  if (scope !== '' && scope !== 'swarm') throw fieldNotSupported(`networks of scope "${scope}"`);
  return { ...spec, ipam: addressesOf(request), ...configOf(request) };
}

/** Returns the spec of a host-local network. */
export function hostNetworkSpec(
  request: NetworkRequest,
  driver: LocalDriver | 'null',
): HostNetworkSpec {
  const { name, labels, driverOptions: options, internal, ipv6, scope } = request;
  if (request.ingress) throw fieldNotSupported('Ingress: true for a local network');
  if (scope !== '' && scope !== 'local') throw fieldNotSupported(`networks of scope "${scope}"`);
  return {
    name,
    driver,
    labels,
    options,
    internal,
    ipv6,
    pools: addressesOf(request),
    ...(request.attachable && { attachable: true }),
    ...(request.ipam?.options && { hasIpamOptions: true }),
    ...configOf(request),
  };
}

/**
 * Returns the spec of a `--config-only` network, which holds this host's addresses and options for networks that
 * reference it.
 */
export function configOnlySpec(request: NetworkRequest): HostNetworkSpec {
  const { internal, attachable, ingress, scope, configFrom } = request;
  if (internal || attachable || ingress || scope === 'swarm' || configFrom?.network) {
    throw new ShoalError(
      'invalid-argument',
      'a configuration network can only have addresses, options and labels: omit --internal, --attachable, --ingress, --scope and --config-from',
    );
  }
  return { ...hostNetworkSpec(request, 'null'), configOnly: true };
}

function configOf(request: NetworkRequest): { configFrom?: string } {
  const { configFrom, ipv6, driverOptions } = request;
  if (!configFrom?.network) return {};
  if (ipv6 || addressesOf(request).length > 0 || Object.keys(driverOptions).length > 0) {
    throw new ShoalError(
      'invalid-argument',
      `addresses and options come from the configuration network "${configFrom.network}": omit --subnet, --ipv6 and --opt`,
    );
  }
  return { configFrom: configFrom.network };
}

function addressesOf({ ipv4, ipam }: NetworkRequest): IpamConfig[] {
  if (ipv4 === false) throw fieldNotSupported('EnableIPv4: false (networks without IPv4)');
  if (ipam !== undefined && ipam.driver !== '' && ipam.driver !== 'default') {
    throw fieldNotSupported(`IPAM.Driver "${ipam.driver}"`);
  }
  const [option] = Object.entries(ipam?.options ?? {}).find(([, value]) => value !== '') ?? [];
  if (option !== undefined) throw fieldNotSupported(`IPAM.Options.${option}`);
  return ipam?.config ?? [];
}

/** A container's endpoint on a network, as inspect shows it. */
export type NetworkMember = Readonly<{
  containerId: string;
  name: string;
  endpointId: string;
  macAddress: string;
  address: string;
  address6?: string;
}>;

/** Returns a cluster network as `GET /networks/{id}` shows it, with the members on this host. */
export function networkJson(network: Network, members: readonly NetworkMember[]) {
  const spec = network.spec;
  // Show the allocated pools, or the requested ones until allocation has happened.
  const ipam = network.ipam.length > 0 ? network.ipam : (spec?.ipam ?? []);
  return {
    Name: spec?.name ?? '',
    Id: network.id,
    Created: rfc3339(network.meta?.createdAtMs ?? 0),
    Scope: 'swarm',
    Driver: spec?.driver || 'overlay',
    EnableIPv4: true,
    EnableIPv6: spec?.ipv6 ?? false,
    IPAM: { Driver: 'default', Options: null, Config: ipam.map((one) => ipamConfig.encode(one)) },
    Internal: spec?.internal ?? false,
    Attachable: spec?.attachable ?? false,
    Ingress: spec?.ingress ?? false,
    ConfigFrom: { Network: spec?.configFrom ?? '' },
    ConfigOnly: false,
    Containers: Object.fromEntries(
      members.map((member) => [member.containerId, memberJson(member)]),
    ),
    Options: allocatedOptions(network),
    Labels: spec?.labels ?? {},
    ...(network.allocationError !== '' && { AllocationError: network.allocationError }),
  };
}

function memberJson(member: NetworkMember) {
  return {
    Name: member.name,
    EndpointID: member.endpointId,
    MacAddress: member.macAddress,
    IPv4Address: member.address,
    IPv6Address: member.address6 ?? '',
  };
}

/** Returns the network spec inside a task's attachments, which uses the Swarm API's format. */
export function swarmNetworkSpecJson(network: Network) {
  const spec = network.spec;
  return {
    Name: spec?.name ?? '',
    Labels: spec?.labels ?? {},
    DriverConfiguration: driverJson(spec, spec?.driverOptions ?? {}),
    ...(spec?.ipv6 && { IPv6Enabled: true }),
    ...(spec?.internal && { Internal: true }),
    ...(spec?.attachable && { Attachable: true }),
    ...(spec?.ingress && { Ingress: true }),
    ...(spec?.configFrom && { ConfigFrom: { Network: spec.configFrom } }),
    IPAMOptions: {
      Driver: { Name: 'default' },
      ...swarmIpamConfigs(spec?.ipam ?? []),
    },
    Scope: 'swarm',
  };
}

/** Returns the driver of a task's network with the options that the allocator added. */
export function driverStateJson(network: Network) {
  return driverJson(network.spec, allocatedOptions(network));
}

/** Returns address pools as a task shows them. The field names differ from those of a network. */
export function swarmIpamConfigs(pools: readonly IpamConfig[]) {
  const Configs = pools.map(({ subnet, range, gateway }) => ({
    ...(subnet !== '' && { Subnet: subnet }),
    ...(range !== '' && { Range: range }),
    ...(gateway !== '' && { Gateway: gateway }),
  }));
  return Configs.length > 0 ? { Configs } : {};
}

function driverJson(spec: NetworkSpec | undefined, options: Readonly<Record<string, string>>) {
  const hasOptions = Object.keys(options).length > 0;
  return { Name: spec?.driver || 'overlay', ...(hasOptions && { Options: options }) };
}

function allocatedOptions({ spec, vni }: Network): Record<string, string> {
  return { ...spec?.driverOptions, ...(vni > 0 && { [VXLAN_OPTION]: String(vni) }) };
}

/**
 * Returns the JSON of a host-local network. Services reference such a network with the `swarm` scope. In that scope the
 * network's id is its name, so the id is the same on every host.
 */
export function hostNetworkJson(
  network: HostNetwork,
  members: readonly NetworkMember[],
  { hasVersion }: Pick<Call, 'hasVersion'>,
  scope: 'local' | 'swarm' = 'local',
) {
  // Docker returns the address pools as they were requested, and Terraform replaces a network whose pools differ, so
  // omit a gateway that Shoal chose. Requests without an API version in the path still receive the gateway, as in
  // earlier Shoal releases.
  const pools = network.pools.map((pool) =>
    ipamConfig.encode(pool.isGatewayChosen && hasVersion ? { ...pool, gateway: '' } : pool),
  );
  return {
    Name: network.name,
    Id: scope === 'swarm' ? network.name : network.id,
    Created: network.createdAtMs === 0 ? ZERO_TIME : rfc3339(network.createdAtMs),
    Scope: scope,
    Driver: network.driver,
    EnableIPv4: true,
    EnableIPv6: network.ipv6,
    IPAM: {
      Driver: 'default',
      Options: network.hasIpamOptions ? {} : null,
      Config: network.configOnly ? pools : orNull(pools),
    },
    Internal: network.internal,
    Attachable: network.attachable ?? false,
    Ingress: false,
    ConfigFrom: { Network: network.configFrom ?? '' },
    ConfigOnly: network.configOnly ?? false,
    Containers: Object.fromEntries(
      members.map((member) => [member.containerId, memberJson(member)]),
    ),
    Options: network.options,
    Labels: network.labels,
  };
}
