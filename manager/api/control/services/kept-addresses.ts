// Docker's clients cannot express the host address of a published port, and drop it when they rebuild the list of ports.
// Only a deployment of Shoal can therefore open such a port.

import type { PortConfig, ServiceSpec } from '../../../../shared/gen/shoal/v1/objects.ts';
import { sameValue } from '../../../../shared/model/equal.ts';
import {
  hasHostAddress,
  hostAddressesOf,
  isLoopbackAddress,
} from '../../../../shared/model/network/port-address.ts';
import { invalid } from '../../../model/errors.ts';

type Match = (port: PortConfig, old: PortConfig) => boolean;

const protocolOf = ({ protocol }: PortConfig) => protocol || 'tcp';
const sameProtocol: Match = (port, old) => protocolOf(port) === protocolOf(old);
const sameTarget: Match = (port, old) => port.targetPort === old.targetPort;
const sameNumber: Match = (port, old) =>
  port.publishedPort !== 0 && port.publishedPort === old.publishedPort;
const samePair: Match = (port, old) =>
  sameTarget(port, old) && port.publishedPort === old.publishedPort;
const overlaps: Match = (port, old) => sameNumber(port, old) || sameTarget(port, old);

/** The ways in which a port can continue a stored one, from the closest match to the loosest. */
const MATCHES: readonly Match[] = [
  (port, old) => samePair(port, old) && sameProtocol(port, old),
  samePair,
  (port, old) => overlaps(port, old) && sameProtocol(port, old),
  overlaps,
];

/**
 * Returns `spec` with the host addresses of the stored ports that its ports continue. Throws ShoalError `invalid-argument`
 * if it is not clear whether a port continues one that has an address.
 */
export function withKeptAddresses(
  spec: ServiceSpec,
  stored: ServiceSpec | undefined,
  isRollback: boolean,
): ServiceSpec {
  const { endpoint } = spec;
  const before = stored?.endpoint?.ports ?? [];
  if (endpoint === undefined || !before.some(hasHostAddress)) return spec;
  const opens: Match = (port, old) =>
    hasHostAddress(port) ? isRollback && isLocal(old) && !isLocal(port) : hasHostAddress(old);
  const continued = endpoint.ports.map((port) => predecessorsOf(port, before));
  const removed = before.filter((old) => !continued.some((each) => each.includes(old)));
  const ports = endpoint.ports.map((port, index) => {
    const predecessors = continued[index] ?? [];
    if (predecessors.some((old) => samePair(port, old) && old.name === port.name)) return port;
    const old = (predecessors.length > 0 ? predecessors : removed).find((it) => opens(port, it));
    if (old === undefined) return port;
    if (predecessors.length === 0 || predecessors.some(({ name }) => name !== old.name))
      throw invalid(
        `port ${old.publishedPort || old.targetPort}/${protocolOf(old)} is published only on ${hostAddressesOf(old).join(', ')}, and this update could open it to the network as port ${port.publishedPort || port.targetPort}/${protocolOf(port)}: use "shoal deploy", or remove the port in a separate update`,
      );
    // "shoal deploy" selects the host mode for most addresses, although the Compose file does not name that mode.
    const isOnHost = old.publishMode === 'host' && port.publishedPort === old.publishedPort;
    return {
      ...port,
      name: old.name,
      protocol: protocolOf(port),
      publishMode: isOnHost ? 'host' : port.publishMode || 'ingress',
    };
  });
  // A client sends a port once for each of its addresses.
  const isRepeated = (port: PortConfig, index: number) =>
    hasHostAddress(port) && ports.slice(0, index).some((other) => sameValue(other, port));
  return {
    ...spec,
    endpoint: { ...endpoint, ports: ports.filter((port, index) => !isRepeated(port, index)) },
  };
}

function predecessorsOf(port: PortConfig, before: readonly PortConfig[]): PortConfig[] {
  const match = MATCHES.find((each) => before.some((old) => each(port, old)));
  return before.filter((old) => match?.(port, old));
}

function isLocal(port: PortConfig): boolean {
  return hasHostAddress(port) && hostAddressesOf(port).every(isLoopbackAddress);
}
