import { ShoalError } from '../../../../shared/errors.ts';
import {
  type Codec,
  int64,
  mapOf,
  maybe,
  struct,
  text,
  textMap,
} from '../../../../shared/json/codec.ts';
import { parseIp } from '../../../../shared/model/network/cidr.ts';
import {
  checkEndpointOptions,
  endpointSysctls,
  endpointWarnings,
  INTERFACE_OPTION,
} from '../../../../shared/model/network/endpoint-options.ts';
import type {
  EndpointRequest,
  HostAttachment,
  HostNetworkStatus,
  PublishRequest,
} from '../../../network/bridge/types.ts';
import { type HostNameFiles, hostsFile, resolvConf } from '../../common/name-files.ts';
import type { TaskDefaults } from '../../common/task-defaults.ts';
import { portRange } from './check.ts';
import type { ConfigRequest } from './config.ts';
import type { HostConfigRequest } from './host-config.ts';
import { nullable } from './json.ts';

/** The settings for one network in a create request or in `docker network connect`. */
export type EndpointConfig = {
  addresses: { ipv4: string; ipv6: string; linkLocal: string[] } | undefined;
  links: string[];
  aliases: string[];
  macAddress: string;
  driverOptions: { [key: string]: string };
  /** The network with the highest priority provides the default route. */
  gatewayPriority: number;
};

/** The `NetworkingConfig` part of `POST /containers/create`. */
export type NetworkingRequest = {
  endpoints: { [network: string]: EndpointConfig };
  /** If set, an empty `endpoints` means no networks instead of the one in `HostConfig.NetworkMode`. */
  isOff?: boolean;
};

export const endpointConfig = struct<EndpointConfig>({
  addresses: [
    'IPAMConfig',
    maybe(
      struct<NonNullable<EndpointConfig['addresses']>>({
        ipv4: ['IPv4Address', text],
        ipv6: ['IPv6Address', text],
        linkLocal: ['LinkLocalIPs', nullable(text)],
      }),
    ),
  ],
  links: ['Links', nullable(text)],
  aliases: ['Aliases', nullable(text)],
  macAddress: ['MacAddress', text],
  driverOptions: ['DriverOpts', textMap],
  gatewayPriority: ['GwPriority', int64],
});

type EndpointsRequest = Pick<NetworkingRequest, 'endpoints'>;
export const networkingConfig: Codec<EndpointsRequest> = struct<EndpointsRequest>({
  endpoints: ['EndpointsConfig', mapOf(endpointConfig)],
});

type NetworkOptions = Readonly<{
  config: ConfigRequest;
  hostConfig: HostConfigRequest;
  networking: NetworkingRequest;
}>;

/** Docker's name for the default network. */
export const DEFAULT_NETWORK = 'bridge';
const CANONICAL_NAMES = ['', 'default', DEFAULT_NETWORK];

export function checkNetworking({ hostConfig, networking }: NetworkOptions): void {
  for (const [name, endpoint] of Object.entries(networking.endpoints)) {
    const { addresses, driverOptions } = endpoint;
    const { ipv4 = '', ipv6 = '' } = addresses ?? {};
    if (ipv4 !== '' && parseIp(ipv4) === undefined) {
      throw invalidArgument(`invalid endpoint settings:\ninvalid IPv4 address: ${ipv4}`);
    }
    const isCanonical = CANONICAL_NAMES.includes(name) || ['host', 'none'].includes(name);
    if (isCanonical && (ipv4 !== '' || ipv6 !== '')) {
      throw invalidArgument(
        `invalid config for network ${canonicalName(name)}: invalid endpoint settings:\n` +
          '* user specified IP address is supported on user defined networks only\n' +
          '* user specified IP address is supported only when connecting to networks with user configured subnets',
      );
    }
    checkEndpointOptions(driverOptions);
  }
  const others = Object.keys(networking.endpoints).filter(
    (name) => !CANONICAL_NAMES.includes(name),
  );
  const isExclusive = /^(host|none|container:.*)$/.test(hostConfig.networkMode);
  if (isExclusive && others.some((name) => name !== hostConfig.networkMode)) {
    throw invalidArgument(
      `conflicting options: cannot attach both user-defined and non-user-defined network-modes`,
    );
  }
}

/**
 * Returns warnings for driver options that have no effect. As in Docker, they do not prevent creating the container.
 */
export function ignoredDriverOptions({ endpoints }: NetworkingRequest): string[] {
  return Object.values(endpoints).flatMap(({ driverOptions }) => endpointWarnings(driverOptions));
}

export type DefaultDns = Pick<TaskDefaults, 'nameservers' | 'dnsSearch' | 'dnsOptions'>;

/** Applies the daemon's DNS settings. Do not store the result, because inspect shows only the requested settings. */
export function withDefaultDns<T extends NetworkOptions>(request: T, defaults: DefaultDns): T {
  const { hostConfig } = request;
  const own = (given: string[], fallback: readonly string[]) =>
    given.length > 0 ? given : [...fallback];
  const dns = {
    dns: own(hostConfig.dns, defaults.nameservers),
    dnsSearch: own(hostConfig.dnsSearch, defaults.dnsSearch),
    dnsOptions: own(hostConfig.dnsOptions, defaults.dnsOptions),
  };
  return { ...request, hostConfig: { ...hostConfig, ...dns } };
}

/** Returns the container's network attachment, or undefined for the `host`, `none` and `container:` modes. */
export function attachmentOf(
  requested: NetworkOptions,
  container: Readonly<{ id: string; name: string; hostname: string }>,
): HostAttachment | undefined {
  const { config, hostConfig } = requested;
  const mode = hostConfig.networkMode;
  if (mode === 'host' || mode === 'none' || mode.startsWith('container:')) return undefined;
  return {
    containerId: container.id,
    name: container.name,
    hostname: container.hostname,
    endpoints: config.networkDisabled ? [] : endpointsOf(requested),
    ports: publishRequests(config, hostConfig),
    nameservers: hostConfig.dns.length > 0 ? hostConfig.dns : undefined,
  };
}

function endpointsOf({ config, hostConfig, networking }: NetworkOptions): EndpointRequest[] {
  const first = canonicalName(hostConfig.networkMode);
  const named = namedEndpoints(hostConfig, networking);
  return [...named]
    .sort(([, a], [, b]) => b.gatewayPriority - a.gatewayPriority)
    .map(([name, endpoint]) => {
      const request = endpointRequest(name, endpoint);
      if (name !== first) return request;
      return {
        ...request,
        links: { ...Object.fromEntries(hostConfig.links.map(linkOf)), ...request.links },
        macAddress: request.macAddress || config.macAddress,
      };
    });
}

/**
 * Returns the networks in `NetworkingConfig`. If there are none, returns the network from `--network`, unless the
 * container was disconnected from that network.
 */
function namedEndpoints(
  { networkMode }: HostConfigRequest,
  { endpoints, isOff = false }: NetworkingRequest,
): Map<string, EndpointConfig> {
  const given = Object.entries(endpoints).map(([name, one]) => [canonicalName(name), one] as const);
  if (given.length > 0 || isOff) return new Map(given);
  return new Map([[canonicalName(networkMode), endpointConfig.decode({}, '')]]);
}

function canonicalName(name: string): string {
  return CANONICAL_NAMES.includes(name) ? DEFAULT_NETWORK : name;
}

export function endpointRequest(network: string, endpoint: EndpointConfig): EndpointRequest {
  const { addresses, aliases, links, macAddress, driverOptions, gatewayPriority } = endpoint;
  return {
    network,
    aliases,
    links: Object.fromEntries(links.map(linkOf)),
    address: addresses?.ipv4 ?? '',
    address6: addresses?.ipv6 ?? '',
    macAddress,
    linkLocal: addresses?.linkLocal ?? [],
    gatewayPriority,
    interfaceName: driverOptions[INTERFACE_OPTION] ?? '',
    sysctls: endpointSysctls(driverOptions),
  };
}

/** Returns the request with a network added, or removed if `endpoint` is undefined. */
export function withEndpoint<T extends NetworkOptions>(
  requested: T,
  network: Readonly<{ id: string; name: string }>,
  endpoint: EndpointConfig | undefined,
): T {
  const others = [...namedEndpoints(requested.hostConfig, requested.networking)].filter(
    ([name]) => name !== network.name && name !== network.id,
  );
  const endpoints = endpoint === undefined ? others : [...others, [network.name, endpoint]];
  const isOff = endpoints.length === 0;
  return { ...requested, networking: { endpoints: Object.fromEntries(endpoints), isOff } };
}

/** Parses a link of the form `CONTAINER[:NAME]`, where NAME is the alias. */
export function linkOf(link: string): [name: string, container: string] {
  const [container = '', name = container] = link.split(':');
  // Also accept the form `/db:/web/alias`. Inspect returns links in that form, and clients that copy a container send
  // them back unchanged.
  return [name.slice(name.lastIndexOf('/') + 1), container.replace(/^\//, '')];
}

function publishRequests(config: ConfigRequest, hostConfig: HostConfigRequest): PublishRequest[] {
  const { portBindings, publishAllPorts } = hostConfig;
  const bound = Object.entries(portBindings).flatMap(([port, bindings]) =>
    (bindings.length > 0 ? bindings : [ANY]).map((binding) => publishRequest(port, binding)),
  );
  if (!publishAllPorts) return bound;
  const taken = new Set(Object.keys(portBindings).map(withProtocol));
  const rest = config.exposedPorts.map(withProtocol).filter((port) => !taken.has(port));
  return [...bound, ...rest.map((port) => publishRequest(port, ANY))];
}

const ANY = { hostIp: '', hostPort: '' };

function publishRequest(port: string, { hostIp, hostPort }: typeof ANY): PublishRequest {
  const [target, protocol = 'tcp'] = port.split('/');
  return {
    protocol: protocol as PublishRequest['protocol'],
    target: Number(target),
    hostAddress: hostIp,
    ...(portRange(hostPort) ?? { first: 0, last: 0 }),
  };
}

export function withProtocol(port: string): string {
  return port.includes('/') ? port : `${port}/tcp`;
}

const LOCALHOST = '127.0.0.1';

/**
 * Returns the container's /etc/resolv.conf and /etc/hosts. `networkStatus` is undefined if it has no network attachment
 * of its own.
 */
export function nameFilesOf(
  { config, hostConfig, networking }: NetworkOptions,
  hostname: string,
  networkStatus: HostNetworkStatus | undefined,
  host: HostNameFiles & Readonly<{ gateway: string }>,
): HostNameFiles {
  const { dns, dnsSearch, dnsOptions, extraHosts, networkMode } = hostConfig;
  const endpoints = Object.values(networking.endpoints);
  const hasLinks = [hostConfig, ...endpoints].some(({ links }) => links.length > 0);
  const requested = { nameservers: dns, search: dnsSearch, options: dnsOptions, hasLinks };
  const [short = '', ...domain] = hostname.split('.');
  const full = config.domainname === '' ? hostname : `${hostname}.${config.domainname}`;
  const names = domain.length > 0 || full !== hostname ? `${full} ${short}` : hostname;
  const extra = extraHosts.map((entry) => {
    const [, name, address] = /^([^:]*):(.*)$/.exec(entry) ?? [];
    return `${address} ${name}`;
  });
  return {
    resolvConf: resolvConf(requested, networkStatus, host),
    hosts: hostsFile(
      extra,
      names,
      host.gateway || networkStatus?.hostAddress || LOCALHOST,
      networkStatus,
      networkMode === 'host' ? host : undefined,
    ),
  };
}

function invalidArgument(message: string): ShoalError {
  return new ShoalError('invalid-argument', message);
}
