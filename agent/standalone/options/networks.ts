import { type Codec, int64, mapOf, maybe, struct, text, textMap } from '../../../shared/codec.ts';
import { ShoalError } from '../../../shared/errors.ts';
import { parseIp } from '../../../shared/model/cidr.ts';
import {
  checkEndpointOptions,
  endpointSysctls,
  endpointWarnings,
  INTERFACE_OPTION,
} from '../../../shared/model/endpoint-options.ts';
import { type HostNameFiles, hostsFile, resolvConf } from '../../container/name-files.ts';
import type {
  EndpointRequest,
  HostAttachment,
  HostWiring,
  PublishRequest,
} from '../../network/bridge/types.ts';
import { portRange } from './check.ts';
import type { ConfigRequest } from './config.ts';
import type { HostConfigRequest } from './host-config.ts';
import { nullable } from './json.ts';

/** What a request says of one network; also the body's part of `docker network connect`. */
export type EndpointConfig = {
  addresses: { ipv4: string; ipv6: string; linkLocal: string[] } | undefined;
  links: string[];
  aliases: string[];
  macAddress: string;
  driverOptions: { [key: string]: string };
  /** The network with the highest one has the way out. */
  gatewayPriority: number;
};

/** `NetworkingConfig` of `POST /containers/create`: more about each of its networks. */
export type NetworkingRequest = {
  endpoints: { [network: string]: EndpointConfig };
  /** No endpoints mean no network at all, and not that of `HostConfig.NetworkMode`. */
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

type Asked = Readonly<{
  config: ConfigRequest;
  hostConfig: HostConfigRequest;
  networking: NetworkingRequest;
}>;

/** Docker's name for the network of containers that name none. */
export const DEFAULT_NETWORK = 'bridge';
const USUAL_NAMES = ['', 'default', DEFAULT_NETWORK];

export function checkNetworking({ hostConfig, networking }: Asked): void {
  for (const [name, endpoint] of Object.entries(networking.endpoints)) {
    const { addresses, driverOptions } = endpoint;
    const { ipv4 = '', ipv6 = '' } = addresses ?? {};
    if (ipv4 !== '' && parseIp(ipv4) === undefined) {
      throw refused(`invalid endpoint settings:\ninvalid IPv4 address: ${ipv4}`);
    }
    const isUsual = USUAL_NAMES.includes(name) || ['host', 'none'].includes(name);
    if (isUsual && (ipv4 !== '' || ipv6 !== '')) {
      throw refused(
        `invalid config for network ${usualName(name)}: invalid endpoint settings:\n` +
          '* user specified IP address is supported on user defined networks only\n' +
          '* user specified IP address is supported only when connecting to networks with user configured subnets',
      );
    }
    checkEndpointOptions(driverOptions);
  }
  const others = Object.keys(networking.endpoints).filter((name) => !USUAL_NAMES.includes(name));
  const isAlone = /^(host|none|container:.*)$/.test(hostConfig.networkMode);
  if (isAlone && others.some((name) => name !== hostConfig.networkMode)) {
    throw refused(
      `conflicting options: cannot attach both user-defined and non-user-defined network-modes`,
    );
  }
}

/** As Docker does, the container is made with them. */
export function uselessDriverOptions({ endpoints }: NetworkingRequest): string[] {
  return Object.values(endpoints).flatMap(({ driverOptions }) => endpointWarnings(driverOptions));
}

/** What the container asks of its host's networks; undefined: it has none of them. */
export function attachmentOf(
  asked: Asked,
  container: Readonly<{ id: string; name: string; hostname: string }>,
): HostAttachment | undefined {
  const { config, hostConfig } = asked;
  const mode = hostConfig.networkMode;
  if (mode === 'host' || mode === 'none' || mode.startsWith('container:')) return undefined;
  return {
    containerId: container.id,
    name: container.name,
    hostname: container.hostname,
    endpoints: config.networkDisabled ? [] : endpointsOf(asked),
    ports: publishRequests(config, hostConfig),
    nameservers: hostConfig.dns.length > 0 ? hostConfig.dns : undefined,
  };
}

function endpointsOf({ config, hostConfig, networking }: Asked): EndpointRequest[] {
  const first = usualName(hostConfig.networkMode);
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

/** The networks of `NetworkingConfig`. Without any it is that of `--network`, unless the container left it. */
function namedEndpoints(
  { networkMode }: HostConfigRequest,
  { endpoints, isOff = false }: NetworkingRequest,
): Map<string, EndpointConfig> {
  const given = Object.entries(endpoints).map(([name, one]) => [usualName(name), one] as const);
  if (given.length > 0 || isOff) return new Map(given);
  return new Map([[usualName(networkMode), endpointConfig.decode({}, '')]]);
}

function usualName(name: string): string {
  return USUAL_NAMES.includes(name) ? DEFAULT_NETWORK : name;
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

/** The same container on one network more, or less: `endpoint` undefined. */
export function withEndpoint<T extends Asked>(
  asked: T,
  network: Readonly<{ id: string; name: string }>,
  endpoint: EndpointConfig | undefined,
): T {
  const others = [...namedEndpoints(asked.hostConfig, asked.networking)].filter(
    ([name]) => name !== network.name && name !== network.id,
  );
  const endpoints = endpoint === undefined ? others : [...others, [network.name, endpoint]];
  const isOff = endpoints.length === 0;
  return { ...asked, networking: { endpoints: Object.fromEntries(endpoints), isOff } };
}

/** `CONTAINER[:NAME]`: by that name it is found. */
export function linkOf(link: string): [name: string, container: string] {
  const [container = '', name = container] = link.split(':');
  // Inspect returns the form `/db:/web/alias`, and clients that copy a container send it back.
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

/** The container's /etc/resolv.conf and /etc/hosts. `wiring`: undefined where it has no network of its own. */
export function nameFilesOf(
  { config, hostConfig, networking }: Asked,
  hostname: string,
  wiring: HostWiring | undefined,
  host: HostNameFiles & Readonly<{ gateway: string }>,
): HostNameFiles {
  const { dns, dnsSearch, dnsOptions, extraHosts, networkMode } = hostConfig;
  const endpoints = Object.values(networking.endpoints);
  const hasLinks = [hostConfig, ...endpoints].some(({ links }) => links.length > 0);
  const asked = { nameservers: dns, search: dnsSearch, options: dnsOptions, hasLinks };
  const [short = '', ...domain] = hostname.split('.');
  const full = config.domainname === '' ? hostname : `${hostname}.${config.domainname}`;
  const names = domain.length > 0 || full !== hostname ? `${full} ${short}` : hostname;
  const extra = extraHosts.map((entry) => {
    const [, name, address] = /^([^:]*):(.*)$/.exec(entry) ?? [];
    return `${address} ${name}`;
  });
  return {
    resolvConf: resolvConf(asked, wiring, host),
    hosts: hostsFile(
      extra,
      names,
      host.gateway || wiring?.hostAddress || LOCALHOST,
      wiring,
      networkMode === 'host' ? host : undefined,
    ),
  };
}

function refused(message: string): ShoalError {
  return new ShoalError('invalid-argument', message);
}
