import type { EndpointSpec, PortConfig } from '../../../../shared/gen/shoal/v1/objects.ts';
import {
  addressesOverlap,
  canonicalHostAddress,
  hostAddressesOf,
  LOOPBACK_ADDRESS,
  MAX_PORT_ADDRESSES,
} from '../../../../shared/model/network/port-address.ts';
import { portKey } from '../../../../shared/model/network/port-key.ts';
import { invalid } from '../../../model/errors.ts';

const PROTOCOLS = ['tcp', 'udp', 'sctp'];
const MAX_PORT = 65_535;

/** Applies Docker's port defaults, which are the protocol tcp and the publish mode ingress. */
export function completeEndpoint(endpoint: EndpointSpec | undefined): EndpointSpec | undefined {
  return (
    endpoint && {
      ...endpoint,
      ports: endpoint.ports.map((port) => ({
        ...port,
        protocol: port.protocol || 'tcp',
        publishMode: port.publishMode || 'ingress',
      })),
    }
  );
}

export function checkEndpoint(endpoint: EndpointSpec | undefined): void {
  if (endpoint === undefined) return;
  if (!['', 'vip', 'dnsrr'].includes(endpoint.mode)) {
    throw invalid(
      `EndpointSpec: mode ${JSON.stringify(endpoint.mode)} is unknown: expected vip or dnsrr`,
    );
  }
  const published = new Map<string, PortConfig[]>();
  for (const port of endpoint.ports) {
    checkPort(port);
    checkHostAddresses(port);
    if (endpoint.mode === 'dnsrr' && port.publishMode === 'ingress') {
      throw invalid("EndpointSpec: port published with ingress mode can't be used with dnsrr mode");
    }
    if (port.publishedPort === 0) continue; // The allocator assigns a free port later.
    const key = portKey(port);
    const others = published.get(key) ?? [];
    // Only host-mode ports can share a number, because the ingress network identifies a port by its number.
    const conflicts = (other: PortConfig) =>
      [port, other].some(({ publishMode }) => publishMode !== 'host') ||
      addressesOverlap(port, other);
    if (others.length >= MAX_PORT_ADDRESSES || others.some(conflicts)) {
      throw invalid(
        `EndpointSpec: duplicate published ports provided: ${port.publishedPort}/${port.protocol}`,
      );
    }
    published.set(key, [...others, port]);
  }
}

function checkPort({ protocol, targetPort, publishedPort, publishMode }: PortConfig): void {
  if (!PROTOCOLS.includes(protocol)) {
    throw invalid(
      `EndpointSpec: protocol ${JSON.stringify(protocol)} of port ${targetPort} is unknown: expected one of ${PROTOCOLS.join(', ')}`,
    );
  }
  if (publishMode !== 'ingress' && publishMode !== 'host') {
    throw invalid(
      `EndpointSpec: publish mode ${JSON.stringify(publishMode)} of port ${targetPort} is unknown: expected ingress or host`,
    );
  }
  if (targetPort < 1 || targetPort > MAX_PORT) {
    throw invalid(`EndpointSpec: target port ${targetPort} is out of range: must be 1 to 65535`);
  }
  if (publishedPort < 0 || publishedPort > MAX_PORT) {
    throw invalid(
      `EndpointSpec: published port ${publishedPort} is out of range: must be 1 to 65535`,
    );
  }
}

function checkHostAddresses(port: PortConfig): void {
  const addresses = hostAddressesOf(port);
  const reject = (reason: string) => invalid(`EndpointSpec: port ${port.targetPort}: ${reason}`);
  if (addresses.length > MAX_PORT_ADDRESSES || new Set(addresses).size < addresses.length) {
    throw reject(`expected at most ${MAX_PORT_ADDRESSES} different host addresses`);
  }
  for (const address of addresses) {
    if (address === '' || canonicalHostAddress(address) !== address) {
      throw reject(
        `host address ${JSON.stringify(address.slice(0, 60))} is invalid: expected one IP address in its shortest form, such as 127.0.0.1 or ::1`,
      );
    }
    if (port.publishMode !== 'host' && address !== LOOPBACK_ADDRESS) {
      throw reject(`the host address ${address} requires the publish mode host`);
    }
    if (address.includes(':') && port.protocol !== 'tcp') {
      throw reject(`the IPv6 host address ${address} supports only tcp: use an IPv4 address`);
    }
  }
}
