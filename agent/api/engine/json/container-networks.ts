// The `NetworkSettings` of a container.
import { withoutPrefix } from '../../../../shared/model/network/cidr.ts';
import type { StandaloneRecord } from '../../../containers/runtime/standalone-record.ts';
import type {
  ContainerConfig,
  ContainerEndpoint,
  ContainerNetwork,
  ContainerState,
} from '../../../containers/runtime/types.ts';
import { DEFAULT_NETWORK } from '../../../containers/standalone/options/networks.ts';
import { MODE_NETWORK_IDS } from '../../../network/bridge/definitions.ts';

type Subject = Readonly<{
  config: ContainerConfig;
  state: Pick<ContainerState, 'pid' | 'startedAtMs'>;
}>;

/** Returns the container's `NetworkMode` as Docker reports it. */
export function networkMode({ network, networkOwnerId, standalone }: ContainerConfig): string {
  if (standalone !== undefined) return String(standalone.hostConfig.NetworkMode ?? 'default');
  if (networkOwnerId !== undefined) return `container:${networkOwnerId}`;
  if (network.mode !== 'netns') return network.mode;
  return network.endpoints[0]?.networkName ?? 'default';
}

export function endpointsOf(network: ContainerNetwork): readonly ContainerEndpoint[] {
  return network.mode === 'netns' ? network.endpoints : [];
}

/** Returns the `NetworkSettings` of inspect. `api` is the minor API version. */
export function networkSettingsJson(container: Subject, ports: object, api: number) {
  const { config, state } = container;
  const isUp = state.pid > 0;
  const endpoints = isUp ? endpointsOf(config.network) : [];
  const onBridge = endpoints.find(({ networkName }) => networkName === DEFAULT_NETWORK);
  return {
    Bridge: '',
    SandboxID: isUp ? config.id : '',
    SandboxKey: isUp && config.network.mode === 'netns' ? config.network.path : '',
    Ports: isUp ? ports : {},
    HairpinMode: false,
    LinkLocalIPv6Address: '',
    LinkLocalIPv6PrefixLen: 0,
    SecondaryIPAddresses: null,
    SecondaryIPv6Addresses: null,
    // The top-level endpoint and address fields predate user-defined networks, and describe the default bridge.
    EndpointID: onBridge?.endpointId ?? '',
    ...addressesJson(onBridge),
    MacAddress: (onBridge ?? endpoints[0])?.macAddress ?? '',
    Networks: networksJson(container, api),
  };
}

/** Returns the endpoints by network name. A container that is not running has no addresses, but keeps its networks. */
export function networksJson({ config, state }: Subject, api: number) {
  const { network, standalone } = config;
  const isUp = state.pid > 0;
  const hasRun = state.startedAtMs > 0;
  if (standalone?.config.NetworkDisabled) return {};
  if (network.mode !== 'netns') {
    const NetworkID = hasRun ? MODE_NETWORK_IDS[network.mode] : '';
    const shown = {
      ...endpointJson(config, undefined),
      NetworkID,
      EndpointID: isUp ? config.id : '',
    };
    return {
      [network.mode]: { ...shown, ...requestedJson(standalone, network.mode, '', !hasRun) },
    };
  }
  const known = (name: string) => network.endpoints.find(({ networkName }) => networkName === name);
  const names =
    isUp || standalone === undefined
      ? network.endpoints.map(({ networkName }) => networkName)
      : requestedNetworks(standalone, networkMode(config));
  return Object.fromEntries(
    names.map((name) => {
      const last = known(name);
      const shown = {
        ...endpointJson(config, isUp ? last : undefined),
        // Compose recreates a container whose network id differs from the current one.
        NetworkID: last?.networkId ?? '',
        DNSNames: last === undefined ? null : dnsNames(config, last),
        ...requestedJson(standalone, name, last?.networkId ?? '', !hasRun),
      };
      // Before API 1.45, the aliases also include the container's short id and hostname. Later versions list them only
      // in `DNSNames`.
      const more =
        api < 45 && shown.DNSNames !== null ? [config.id.slice(0, 12), config.hostname] : [];
      const Aliases =
        more.length > 0 ? [...new Set([...(shown.Aliases ?? []), ...more])] : shown.Aliases;
      return [name, { ...shown, Aliases }];
    }),
  );
}

/** Returns the MAC address that the client requested for the container's first network, if any. */
export function requestedMacAddress(config: ContainerConfig): string | undefined {
  return requestedJson(config.standalone, networkMode(config), '', true).MacAddress;
}

type RequestedEndpoint = Readonly<{
  IPAMConfig?: Readonly<Record<string, string | readonly string[]>> | null;
  Links?: readonly string[] | null;
  Aliases?: readonly string[] | null;
  MacAddress?: string;
  DriverOpts?: Readonly<Record<string, string>> | null;
  GwPriority?: number;
}>;

/** Returns the endpoint settings that the client specified. Unset fields are omitted. */
function requestedJson(
  record: StandaloneRecord | undefined,
  name: string,
  id: string,
  withMac: boolean,
) {
  const all = record?.networkingConfig.EndpointsConfig as
    | Record<string, RequestedEndpoint>
    | undefined;
  const requested =
    all?.[name] ?? all?.[id] ?? (name === DEFAULT_NETWORK ? all?.default : undefined);
  const { IPAMConfig, Links, Aliases, MacAddress, DriverOpts, GwPriority } = requested ?? {};
  const addresses = Object.entries(IPAMConfig ?? {}).filter(([, value]) => value?.length);
  return {
    ...(IPAMConfig && { IPAMConfig: Object.fromEntries(addresses) }),
    ...(Links?.length && { Links }),
    ...(Aliases?.length && { Aliases }),
    ...(withMac && MacAddress && { MacAddress }),
    ...(Object.keys(DriverOpts ?? {}).length > 0 && { DriverOpts }),
    ...(GwPriority && { GwPriority }),
  };
}

/** Returns the names of the networks that the container joins at its next start. */
function requestedNetworks(
  { networkingConfig, isOffNetworks }: StandaloneRecord,
  mode: string,
): string[] {
  if (mode.startsWith('container:') || isOffNetworks) return [];
  const named = Object.keys(networkingConfig.EndpointsConfig ?? {}).map((name) =>
    name === 'default' ? DEFAULT_NETWORK : name,
  );
  return named.length > 0 ? named : [mode];
}

function dnsNames(config: ContainerConfig, endpoint: ContainerEndpoint): readonly string[] | null {
  if (config.standalone === undefined) return [config.name, config.id.slice(0, 12)];
  return endpoint.dnsNames?.length ? endpoint.dnsNames : null;
}

function endpointJson(config: ContainerConfig, endpoint: ContainerEndpoint | undefined) {
  const isTask = config.standalone === undefined;
  return {
    IPAMConfig: endpoint && isTask ? { IPv4Address: withoutPrefix(endpoint.address) } : null,
    Links: null,
    Aliases: endpoint?.aliases.length ? endpoint.aliases : null,
    MacAddress: endpoint?.macAddress ?? '',
    DriverOpts: null,
    GwPriority: 0,
    NetworkID: '',
    EndpointID: endpoint === undefined ? '' : (endpoint.endpointId ?? config.id),
    ...addressesJson(endpoint),
    DNSNames: null,
  };
}

function addressesJson(endpoint: ContainerEndpoint | undefined) {
  const [address = '', prefix = '0'] = endpoint?.address.split('/') ?? [];
  const [address6 = '', prefix6 = '0'] = endpoint?.address6?.split('/') ?? [];
  return {
    Gateway: endpoint?.gateway ?? '',
    IPAddress: address,
    IPPrefixLen: Number(prefix),
    IPv6Gateway: endpoint?.gateway6 ?? '',
    GlobalIPv6Address: address6,
    GlobalIPv6PrefixLen: Number(prefix6),
  };
}
