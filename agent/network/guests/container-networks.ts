import { ShoalError } from '../../../shared/errors.ts';
import { isId } from '../../../shared/ids.ts';
import { refuseLateSysctls, sysctlsOf } from '../bridge/container.ts';
import { findNetwork, isOfCluster } from '../bridge/definitions.ts';
import { setUpError } from '../bridge/host-networks.ts';
import type {
  EndpointRequest,
  HostAttachment,
  HostEndpoint,
  HostMember,
  HostNetwork,
  HostNetworkSpec,
  HostNetworks,
  HostWiring,
} from '../bridge/types.ts';
import type { ClusterLink, ClusterLinks } from './cluster-links.ts';

/** `HostNetworks` plus the additional operations that this module needs from the host-local networks. */
export type OwnNetworks = HostNetworks &
  Readonly<{
    attachment(containerId: string): HostAttachment | undefined;
    reach(containerId: string, cluster: HostAttachment['cluster']): Promise<void>;
  }>;

export type ContainerNetworksDeps = Readonly<{
  own: OwnNetworks;
  links: ClusterLinks;
  /** Called when a running container is connected to or disconnected from a cluster network. */
  onChange: (action: 'connect' | 'disconnect', endpoint: HostEndpoint, containerId: string) => void;
}>;

/**
 * Combines host-local and cluster networks for standalone containers. The host-local networks provide the container's
 * namespace and egress. Each cluster network adds one interface.
 */
export class ContainerNetworks implements HostNetworks {
  readonly #own: OwnNetworks;
  readonly #links: ClusterLinks;
  readonly #onChange: ContainerNetworksDeps['onChange'];

  constructor({ own, links, onChange }: ContainerNetworksDeps) {
    this.#own = own;
    this.#links = links;
    this.#onChange = onChange;
  }

  async adopt(running: readonly HostAttachment[]): Promise<void> {
    for (const attachment of running) {
      for (const endpoint of attachment.joined ?? []) {
        const { networkId, networkName } = endpoint;
        if (!isId(networkId)) continue; // Host-local networks have longer IDs.
        const isIts = ({ network }: EndpointRequest) => [networkId, networkName].includes(network);
        const request = attachment.endpoints.find(isIts) ?? { network: networkId };
        this.#links.adopt(attachment, request, endpoint);
      }
    }
    await this.#own.adopt(
      running.map((attachment) => ({
        ...attachment,
        cluster: this.#reachOf(attachment.containerId),
      })),
    );
  }

  async attach(attachment: HostAttachment, signal: AbortSignal): Promise<HostWiring> {
    const { containerId, endpoints } = attachment;
    const asked = endpoints.filter(
      ({ network, definition }) => !definition && this.#isClusters(network),
    );
    if (asked.length === 0) return this.#own.attach(attachment, signal);
    const known = this.wiring(containerId);
    if (known !== undefined) return known;
    try {
      const links: ClusterLink[] = [];
      for (const request of asked) links.push(await this.#links.ask(attachment, request));
      const own = endpoints.filter((request) => !asked.includes(request));
      const cluster = this.#reachOf(containerId);
      await this.#own.attach({ ...attachment, endpoints: own, cluster }, signal);
      for (const link of links) {
        await this.#links.wire(link, this.#freeName(containerId, link.request), signal);
      }
    } catch (error) {
      await this.detach(containerId);
      throw setUpError(error);
    }
    return this.wiring(containerId) ?? lost(containerId);
  }

  async detach(containerId: string): Promise<void> {
    const links = this.#links.of(containerId);
    await this.#links.unwire(links);
    await this.#own.detach(containerId);
    await this.#links.drop(links);
  }

  wiring(containerId: string): HostWiring | undefined {
    const own = this.#own.wiring(containerId);
    const links = this.#links
      .of(containerId)
      .filter(({ endpoint: { interfaceName } }) => interfaceName !== '');
    const endpoints = links.map(({ endpoint }) => endpoint);
    if (own === undefined || endpoints.length === 0) return own;
    const interfaces = endpoints.map(
      ({ networkId, address, address6, gateway, macAddress, interfaceName }) => ({
        networkId,
        address,
        ...(address6 && { address6 }),
        gateway,
        macAddress,
        name: interfaceName,
        isIngress: false,
      }),
    );
    return {
      ...own,
      sysctls: Object.assign({}, own.sysctls, ...links.map(sysctlsOf)),
      interfaces: [...own.interfaces, ...interfaces],
      endpoints: [...own.endpoints, ...endpoints],
    };
  }

  async connect(containerId: string, request: EndpointRequest): Promise<HostWiring> {
    refuseLateSysctls(request);
    if (!this.#isClusters(request.network)) {
      const isMixed = this.#links.of(containerId).length > 0;
      const interfaceName = isMixed ? this.#freeName(containerId, request) : request.interfaceName;
      await this.#own.connect(containerId, { ...request, ...(interfaceName && { interfaceName }) });
      return this.wiring(containerId) ?? lost(containerId);
    }
    const guest = this.#own.attachment(containerId) ?? lost(containerId);
    const known = this.#linkOn(containerId, request.network);
    if (known !== undefined) {
      throw new ShoalError(
        'permission-denied',
        `endpoint with name ${guest.name} already exists in network ${known.endpoint.networkName}`,
      );
    }
    const link = await this.#links.ask(guest, request);
    try {
      await this.#own.reach(containerId, this.#reachOf(containerId));
      const never = new AbortController().signal;
      const { endpoint } = await this.#links.wire(
        link,
        this.#freeName(containerId, request),
        never,
      );
      this.#onChange('connect', endpoint, containerId);
    } catch (error) {
      await this.#leave(link);
      // Remove the egress link if it was added only for this network.
      if (this.#own.attachment(containerId) !== undefined) {
        await this.#own.reach(containerId, this.#reachOf(containerId));
      }
      throw error;
    }
    return this.wiring(containerId) ?? lost(containerId);
  }

  async disconnect(containerId: string, network: string): Promise<HostWiring> {
    const link = this.#linkOn(containerId, network);
    if (link === undefined) {
      await this.#own.disconnect(containerId, network);
    } else {
      await this.#leave(link);
      await this.#own.reach(containerId, this.#reachOf(containerId));
      this.#onChange('disconnect', link.endpoint, containerId);
    }
    return this.wiring(containerId) ?? lost(containerId);
  }

  async rename(containerId: string, name: string): Promise<void> {
    await this.#own.rename(containerId, name);
    this.#links.rename(containerId, name);
  }

  async unlink(containerId: string, alias: string): Promise<void> {
    await this.#own.unlink(containerId, alias);
    this.#links.unlink(containerId, alias);
  }

  list(): readonly HostNetwork[] {
    return this.#own.list().filter((network) => !isOfCluster(network));
  }

  get(network: string): HostNetwork {
    return this.#own.get(network);
  }

  members(networkId: string): readonly HostMember[] {
    return this.#own.members(networkId);
  }

  create(spec: HostNetworkSpec): Promise<HostNetwork> {
    return this.#own.create(spec);
  }

  remove(network: string): Promise<void> {
    return this.#own.remove(network);
  }

  get warnings(): readonly string[] {
    return this.#own.warnings;
  }

  close(): Promise<void> {
    return this.#own.close();
  }

  async #leave(link: ClusterLink): Promise<void> {
    await this.#links.unwire([link]);
    await this.#links.drop([link]);
  }

  /**
   * Reports whether a network reference should be resolved by the cluster, because no host-local network matches it.
   */
  #isClusters(network: string): boolean {
    return this.#links.isMember && findNetwork(this.list(), network) === undefined;
  }

  #linkOn(containerId: string, network: string): ClusterLink | undefined {
    return this.#links
      .of(containerId)
      .find(
        ({ endpoint: { networkId, networkName } }) =>
          networkName === network || (network !== '' && networkId.startsWith(network)),
      );
  }

  #reachOf(containerId: string): HostAttachment['cluster'] {
    const links = this.#links.of(containerId);
    if (links.length === 0) return undefined;
    return links.some(({ endpoint }) => endpoint.internal !== true) ? 'open' : 'internal';
  }

  #freeName(containerId: string, { interfaceName }: EndpointRequest): string {
    if (interfaceName) return interfaceName;
    const taken = new Set(this.wiring(containerId)?.interfaces.map(({ name }) => name));
    let number = 0;
    while (taken.has(`eth${number}`)) number += 1;
    return `eth${number}`;
  }
}

function lost(containerId: string): never {
  throw new ShoalError('failed-precondition', `container ${containerId} is not running`);
}
