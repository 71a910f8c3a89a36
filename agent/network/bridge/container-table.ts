import { messageOf, ShoalError } from '../../../shared/errors.ts';
import { newHexId } from '../../../shared/ids.ts';
import { withoutPrefix } from '../../../shared/model/cidr.ts';
import type { Random } from '../../../shared/random.ts';
import type { PortHolder } from '../ports.ts';
import type { TableState } from '../state.ts';
import { type Attached, type Place, placeOn, publishedPlace } from './container.ts';
import { findNetwork } from './definitions.ts';
import { type LinkState, SHORT_ID } from './links.ts';
import { bridgeOptions } from './options.ts';
import { holdPorts } from './ports.ts';
import { publishedTo } from './table.ts';
import type {
  EndpointRequest,
  HostAttachment,
  HostMember,
  HostNetwork,
  PublishedPort,
} from './types.ts';

/** The containers on this host's networks: their addresses, and the ports held for them. The kernel is not its business. */
export class ContainerTable {
  readonly #ports: PortHolder;
  readonly #random: Random;
  readonly #containers = new Map<string, Attached>();

  constructor(deps: Readonly<{ ports: PortHolder; random: Random }>) {
    this.#ports = deps.ports;
    this.#random = deps.random;
  }

  get all(): readonly Attached[] {
    return [...this.#containers.values()];
  }

  get(containerId: string): Attached | undefined {
    return this.#containers.get(containerId);
  }

  add(container: Attached): void {
    this.#containers.set(container.attachment.containerId, container);
  }

  delete(containerId: string): void {
    this.#containers.delete(containerId);
  }

  members(networkId: string): readonly HostMember[] {
    return this.all.flatMap(({ attachment, places }) => {
      const place = places.find(({ network }) => network.id === networkId);
      if (place === undefined) return [];
      const { containerId, name } = attachment;
      return [{ containerId, name, endpoint: place.endpoint }];
    });
  }

  /** An address and an interface on one more network. Throws ShoalError in Docker's words. */
  place(network: HostNetwork, request: EndpointRequest, { attachment, places }: Attached): Place {
    const prefix = network.driver === 'bridge' ? bridgeOptions(network).interfacePrefix : 'eth';
    const names = new Set(places.map(({ endpoint }) => endpoint.interfaceName));
    let number = 0;
    while (names.has(`${prefix}${number}`)) number += 1;
    const taken = this.members(network.id).flatMap(({ endpoint }) => [
      withoutPrefix(endpoint.address),
      withoutPrefix(endpoint.address6),
    ]);
    return placeOn(network, request, attachment, {
      endpointId: newHexId(this.#random),
      interfaceName: request.interfaceName || `${prefix}${number}`,
      taken: new Set(taken),
    });
  }

  /**
   * Takes in a container that runs, with what its links say of it. They are newer than its request: it may have joined or
   * left a network since. One whose link is gone gets a place anew.
   */
  async adopt(
    attachment: HostAttachment,
    networks: readonly HostNetwork[],
    links: readonly LinkState[],
    table: TableState | undefined,
  ): Promise<void> {
    const { containerId, endpoints } = attachment;
    const container: Attached = { attachment, places: [], ports: [], held: [] };
    const requestFor = ({ id, name }: HostNetwork) =>
      endpoints.find(({ network }) => network === name || (network && id.startsWith(network)));
    const place = (one: Place) => {
      container.places = [...container.places, one];
    };
    for (const link of links) {
      if (link.containerId !== containerId.slice(0, SHORT_ID)) continue;
      const network = networks.find(({ id }) => id.startsWith(link.networkId));
      if (network === undefined) continue; // its link goes, as those of no container
      place(placeFound(network, requestFor(network) ?? { network: network.id }, attachment, link));
    }
    for (const request of endpoints) {
      const network = findNetwork(networks, request.network);
      const isKnown = container.places.some((known) => known.network === network);
      if (network !== undefined && !isKnown) place(this.place(network, request, container));
    }
    this.add(container);
    const addresses = container.places.flatMap(({ endpoint }) =>
      [endpoint.address, endpoint.address6].map(withoutPrefix),
    );
    await this.publish(container, publishedTo(table, new Set(addresses)));
  }

  /** Holds the ports that a container publishes; `known`: those it has already. Throws ShoalError in Docker's words. */
  async publish(container: Attached, known: readonly PublishedPort[] = []): Promise<void> {
    const { attachment, places } = container;
    const gateway = publishedPlace(places);
    // As in Docker: what is on internal networks only, or leaves by macvlan, is not published.
    if (gateway === undefined || attachment.ports.length === 0) return;
    const { hostAddress } = bridgeOptions(gateway.network);
    const defaultAddresses = [hostAddress || '0.0.0.0'];
    if (publishedPlace(places, 6) !== undefined && hostAddress === '') defaultAddresses.push('::');
    const relayTo = () => {
      const address = publishedPlace(container.places)?.endpoint.address;
      return address === undefined ? undefined : withoutPrefix(address);
    };
    const taken = this.all.flatMap(({ ports }) => ports);
    const isRouted = (address: string) => {
      const family = address.includes(':') ? 6 : 4;
      const network = publishedPlace(places, family)?.network;
      return network !== undefined && bridgeOptions(network).gatewayModes[family] === 'routed';
    };
    const rules = { taken, known, defaultAddresses, relayTo, isRouted };
    try {
      const { ports, held } = await holdPorts(this.#ports, attachment.ports, rules);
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

  async release({ held }: Attached): Promise<void> {
    await Promise.all(held.map((port) => port.release()));
  }
}

/** The place that a running container has. */
function placeFound(
  network: HostNetwork,
  request: EndpointRequest,
  attachment: HostAttachment,
  link: LinkState,
): Place {
  const place = placeOn(network, request, attachment, { ...link, taken: new Set() });
  const { address, address6, macAddress } = link;
  return { ...place, endpoint: { ...place.endpoint, address, address6, macAddress } };
}
