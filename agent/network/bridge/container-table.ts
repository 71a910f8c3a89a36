import { messageOf, ShoalError } from '../../../shared/errors.ts';
import { newHexId } from '../../../shared/ids.ts';
import { withoutPrefix } from '../../../shared/model/network/cidr.ts';
import type { Random } from '../../../shared/random.ts';
import type { PortReserver } from '../kernel/ports.ts';
import type { TableState } from '../kernel/state.ts';
import {
  type AttachedContainer,
  allocateEndpointOn,
  type BridgeEndpoint,
  publishedEndpoint,
} from './container.ts';
import { findNetwork } from './definitions.ts';
import { type LinkState, SHORT_ID } from './links.ts';
import { bridgeOptions } from './options.ts';
import { reservePorts } from './ports.ts';
import { publishedTo } from './table.ts';
import type {
  EndpointRequest,
  HostAttachment,
  HostMember,
  HostNetwork,
  PublishedPort,
} from './types.ts';

/**
 * Tracks the containers on host-local networks with their addresses and reserved ports. It does not configure links or
 * rules.
 */
export class ContainerTable {
  readonly #ports: PortReserver;
  readonly #random: Random;
  readonly #containers = new Map<string, AttachedContainer>();

  constructor(deps: Readonly<{ ports: PortReserver; random: Random }>) {
    this.#ports = deps.ports;
    this.#random = deps.random;
  }

  get all(): readonly AttachedContainer[] {
    return [...this.#containers.values()];
  }

  get(containerId: string): AttachedContainer | undefined {
    return this.#containers.get(containerId);
  }

  add(container: AttachedContainer): void {
    this.#containers.set(container.attachment.containerId, container);
  }

  delete(containerId: string): void {
    this.#containers.delete(containerId);
  }

  members(networkId: string): readonly HostMember[] {
    return this.all.flatMap(({ attachment, places }) => {
      const endpoint = places.find(({ network }) => network.id === networkId);
      if (endpoint === undefined) return [];
      const { containerId, name } = attachment;
      return [{ containerId, name, endpoint: endpoint.endpoint }];
    });
  }

  /** Allocates an address and an interface name on an additional network. Throws ShoalError with Docker's message. */
  allocateEndpoint(
    network: HostNetwork,
    request: EndpointRequest,
    { attachment, places }: AttachedContainer,
  ): BridgeEndpoint {
    const prefix = network.driver === 'bridge' ? bridgeOptions(network).interfacePrefix : 'eth';
    const names = new Set(places.map(({ endpoint }) => endpoint.interfaceName));
    let number = 0;
    while (names.has(`${prefix}${number}`)) number += 1;
    const taken = this.members(network.id).flatMap(({ endpoint }) => [
      withoutPrefix(endpoint.address),
      withoutPrefix(endpoint.address6),
    ]);
    return allocateEndpointOn(network, request, attachment, {
      endpointId: newHexId(this.#random),
      interfaceName: request.interfaceName || `${prefix}${number}`,
      taken: new Set(taken),
    });
  }

  /**
   * Adopts a running container, reading its endpoints from its links in the kernel. The links take precedence over the
   * attach request, because the container may have joined or left a network since it started. If a link is missing, a
   * new endpoint is allocated.
   */
  async adopt(
    attachment: HostAttachment,
    networks: readonly HostNetwork[],
    links: readonly LinkState[],
    table: TableState | undefined,
  ): Promise<void> {
    const { containerId, endpoints } = attachment;
    const container: AttachedContainer = { attachment, places: [], ports: [], held: [] };
    const requestFor = ({ id, name }: HostNetwork) =>
      endpoints.find(({ network }) => network === name || (network && id.startsWith(network)));
    const addEndpoint = (one: BridgeEndpoint) => {
      container.places = [...container.places, one];
    };
    for (const link of links) {
      if (link.containerId !== containerId.slice(0, SHORT_ID)) continue;
      const network = networks.find(({ id }) => id.startsWith(link.networkId));
      if (network === undefined) continue; // Reconciliation later removes links of unknown networks.
      addEndpoint(
        adoptedEndpoint(network, requestFor(network) ?? { network: network.id }, attachment, link),
      );
    }
    for (const request of endpoints) {
      const network = findNetwork(networks, request.network);
      const isKnown = container.places.some((known) => known.network === network);
      if (network !== undefined && !isKnown)
        addEndpoint(this.allocateEndpoint(network, request, container));
    }
    this.add(container);
    const addresses = container.places.flatMap(({ endpoint }) =>
      [endpoint.address, endpoint.address6].map(withoutPrefix),
    );
    await this.publish(container, publishedTo(table, new Set(addresses)));
  }

  /**
   * Reserves a container's published ports. `known` lists the ones that it already has. Throws ShoalError with Docker's
   * message.
   */
  async publish(container: AttachedContainer, known: readonly PublishedPort[] = []): Promise<void> {
    const { attachment, places } = container;
    const gateway = publishedEndpoint(places);
    // As in Docker, ports are not published if all networks are internal or the default route uses macvlan or ipvlan.
    if (gateway === undefined || attachment.ports.length === 0) return;
    const { hostAddress } = bridgeOptions(gateway.network);
    const defaultAddresses = [hostAddress || '0.0.0.0'];
    if (publishedEndpoint(places, 6) !== undefined && hostAddress === '')
      defaultAddresses.push('::');
    const relayTo = () => {
      const address = publishedEndpoint(container.places)?.endpoint.address;
      return address === undefined ? undefined : withoutPrefix(address);
    };
    const taken = this.all.flatMap(({ ports }) => ports);
    const isRouted = (address: string) => {
      const family = address.includes(':') ? 6 : 4;
      const network = publishedEndpoint(places, family)?.network;
      return network !== undefined && bridgeOptions(network).gatewayModes[family] === 'routed';
    };
    const rules = { taken, known, defaultAddresses, relayTo, isRouted };
    try {
      const { ports, held } = await reservePorts(this.#ports, attachment.ports, rules);
      container.ports = ports;
      container.held = held;
    } catch (error) {
      const endpoint = `${attachment.name} (${gateway.endpoint.endpointId})`;
      throw new ShoalError(
        'resource-exhausted',
        `driver failed programming external connectivity on endpoint ${endpoint}: ${messageOf(error)}`,
        { cause: error },
      );
    }
  }

  async release({ held }: AttachedContainer): Promise<void> {
    await Promise.all(held.map((port) => port.release()));
  }
}

/** Returns the endpoint of a running container, with the addresses from its existing link. */
function adoptedEndpoint(
  network: HostNetwork,
  request: EndpointRequest,
  attachment: HostAttachment,
  link: LinkState,
): BridgeEndpoint {
  const endpoint = allocateEndpointOn(network, request, attachment, { ...link, taken: new Set() });
  const { address, address6, macAddress } = link;
  return { ...endpoint, endpoint: { ...endpoint.endpoint, address, address6, macAddress } };
}
