import { messageOf } from '../../../shared/errors.ts';
import type { Log } from '../../../shared/log.ts';
import { diffTable } from '../kernel/diff.ts';
import { tableTransactions } from '../kernel/render.ts';
import type { TableState } from '../kernel/state.ts';
import {
  type AttachedContainer,
  type BridgeEndpoint,
  bridgePlan,
  interfacesOf,
  isDirect,
  linkPlan,
  portFacts,
} from './container.ts';
import type { BridgeKernel } from './kernel.ts';
import {
  bridgeCommands,
  containerCommands,
  type HostState,
  type LinkPlan,
  linkCommands,
  rejoinCommands,
  vlanCommands,
} from './links.ts';
import { defaultMtu } from './mtu.ts';
import { hostLinkOf, namespaceOf } from './names.ts';
import { bridgeOptions, isOnParent, parentOptions } from './options.ts';
import { BRIDGE_SHAPE, bridgeTable, staleUdpFlows } from './table.ts';
import type { HostNetwork } from './types.ts';

/** Applies networks and container attachments to the kernel. Calls must not run concurrently. */
export class BridgeConfigurator {
  readonly #kernel: BridgeKernel;
  readonly #log: Log;
  readonly #allowDirectRouting: boolean;
  /** Networks whose bridge device exists. */
  readonly #bridged = new Map<string, HostNetwork>();
  /** The MTU of each bridge, by network ID. */
  readonly #mtus = new Map<string, number>();
  /** Cached state of the nftables table, or undefined if it is unknown. */
  #table: TableState | undefined;
  #prepared = false;
  #warnings: readonly string[] = [];
  #loggedWarnings: ReadonlySet<string> = new Set();

  constructor(kernel: BridgeKernel, log: Log, allowDirectRouting: boolean) {
    this.#allowDirectRouting = allowDirectRouting;
    this.#kernel = kernel;
    this.#log = log;
  }

  get warnings(): readonly string[] {
    return this.#warnings;
  }

  get isIdle(): boolean {
    return this.#bridged.size === 0;
  }

  hasBridge(networkId: string): boolean {
    return this.#bridged.has(networkId);
  }

  async createBridge(network: HostNetwork, state: HostState): Promise<void> {
    await this.#repairBridge(network, state);
    await this.allowInFirewalls();
  }

  /** Creates the parent VLAN link of a macvlan or ipvlan network, unless it exists. */
  async createParent(network: HostNetwork, { devices }: HostState): Promise<void> {
    const { parent, vlan } = parentOptions(network);
    if (vlan === undefined || devices.has(parent)) return;
    await this.#kernel.run(vlanCommands(parent, vlan, network.id));
  }

  /** Removes the VLAN links that Shoal created and that none of `networks` uses as its parent. */
  async removeParents(networks: readonly HostNetwork[], { vlans }: HostState): Promise<void> {
    const used = new Set(networks.filter(isOnParent).map((each) => parentOptions(each).parent));
    const left = [...vlans.keys()].filter((name) => !used.has(name));
    if (left.length > 0) await this.#kernel.undo(left.map((name) => `link del ${name}`));
  }

  /** Removes a network's bridge device, unless it existed before Shoal used it. */
  async removeBridge(network: HostNetwork): Promise<void> {
    this.#bridged.delete(network.id);
    this.#mtus.delete(network.id);
    const { name } = bridgePlan(network);
    const { bridges } = await this.#kernel.read();
    if (bridges.get(name)?.networkId !== network.id) return;
    await this.#kernel.undo([`link del ${name}`]);
    await this.#kernel.removeFromFirewalls(name);
  }

  /** Creates a container's namespace and all of its links. */
  async attach(container: AttachedContainer): Promise<void> {
    const { attachment, places } = container;
    const namespace = namespaceOf(attachment);
    const plans = places.map((endpoint) => this.#linkPlan(container, endpoint));
    await this.#kernel.run([
      ...(attachment.sharedNamespace === undefined ? [`netns add ${namespace}`] : []),
      ...plans.flatMap((plan) => linkCommands(plan, namespace)),
    ]);
    await this.#kernel.configureContainer(namespace, commandsOf(container));
  }

  /** Adds one link to a container that may be running, and updates its routes for all of its networks. */
  async join(container: AttachedContainer, endpoint: BridgeEndpoint): Promise<void> {
    const namespace = namespaceOf(container.attachment);
    await this.#kernel.run(linkCommands(this.#linkPlan(container, endpoint), namespace));
    await this.#kernel.configureContainer(namespace, commandsOf(container));
  }

  async leave(container: AttachedContainer, endpoint: BridgeEndpoint): Promise<void> {
    const namespace = namespaceOf(container.attachment);
    if (isDirect(endpoint)) await this.#removeContainerLink(namespace, [endpoint]);
    else await this.#kernel.undo([`link del ${hostLinkOf(endpoint.endpoint.endpointId)}`]);
    await this.#kernel.configureContainer(namespace, commandsOf(container));
  }

  async detach({ attachment, places }: AttachedContainer): Promise<void> {
    // Delete macvlan and ipvlan links explicitly. The kernel destroys a namespace asynchronously, and until then these
    // links would respond on addresses that may already be reassigned.
    const inside = places.filter(isDirect);
    if (inside.length > 0) {
      await this.#removeContainerLink(namespaceOf(attachment), inside);
    }
    if (attachment.sharedNamespace !== undefined) {
      const links = places.map(({ endpoint }) => `link del ${hostLinkOf(endpoint.endpointId)}`);
      return this.#kernel.undo(links);
    }
    await this.#kernel.undo([
      ...places.map(({ endpoint }) => `link set ${hostLinkOf(endpoint.endpointId)} down`),
      `netns del ${namespaceOf(attachment)}`,
    ]);
  }

  async #removeContainerLink(
    namespace: string,
    endpoints: readonly BridgeEndpoint[],
  ): Promise<void> {
    const lines = endpoints.map(({ endpoint }) => `link del ${endpoint.interfaceName}`);
    await this.#kernel.configureContainer(namespace, lines).catch((error) => {
      // Usually the namespace was deleted manually, together with its links.
      this.#log.warn('failed to remove the network interfaces of a container', {
        error: messageOf(error),
      });
    });
  }

  /** Updates the nftables table for the current bridges and these containers. */
  async applyTable(containers: readonly AttachedContainer[]): Promise<void> {
    const bridges = [...this.#bridged.values()].map((network) => {
      const { masquerade, gatewayModes, trustedInterfaces } = bridgeOptions(network);
      return {
        name: bridgePlan(network).name,
        internal: network.internal,
        subnets: network.pools.map(({ subnet }) => subnet),
        masquerade: !network.internal && masquerade,
        gatewayModes,
        trustedInterfaces,
        allowDirectRouting: this.#allowDirectRouting,
      };
    });
    const before = this.#table;
    const wanted = bridgeTable(bridges, containers.flatMap(portFacts));
    const { change } = diffTable(before, wanted);
    if (change.kind === 'none') return;
    this.#table = undefined; // The nftables table's state is unknown until the update succeeds.
    await this.#kernel.applyTable(
      tableTransactions(BRIDGE_SHAPE, wanted, change, 0),
      staleUdpFlows(before, wanted),
    );
    this.#table = wanted;
  }

  /** Reconciles the kernel with the given networks and containers. Links that are already correct are not touched. */
  async reconcile(
    state: HostState,
    networks: readonly HostNetwork[],
    containers: readonly AttachedContainer[],
  ): Promise<void> {
    this.#table = state.table;
    this.#prepared = false; // The host's sysctls may have been reloaded.
    for (const network of networks) {
      await this.#repairBridge(network, state).catch((error) => {
        // Continue with the other networks. The next attach to the failed network retries creating its bridge and
        // reports the error.
        const reason = messageOf(error);
        this.#log.error('failed to create a bridge', { network: network.name, error: reason });
        this.#bridged.delete(network.id);
      });
    }
    if (networks.length > 0) await this.allowInFirewalls();
    const namespaces = new Set(await this.#kernel.namespaces());
    await this.#repairLinks(state, containers, namespaces);
    const known = new Set(networks.map(({ id }) => id));
    const strays = [...state.bridges].filter(
      ([, { networkId }]) => networkId !== '' && !known.has(networkId),
    );
    for (const [, { networkId }] of strays) this.#bridged.delete(networkId);
    await this.#kernel.undo(strays.map(([name]) => `link del ${name}`));
    if (networks.length > 0 || state.table !== undefined) await this.applyTable(containers);
    for (const { attachment } of containers) {
      namespaces.delete(namespaceOf(attachment));
    }
    const left = [...namespaces];
    if (left.length > 0) {
      this.#log.info('removing network namespaces of exited containers', { count: left.length });
      await this.#kernel.removeNamespaces(left);
    }
  }

  async #repairBridge(network: HostNetwork, state: HostState): Promise<void> {
    if (!this.#prepared) await this.#kernel.prepare();
    this.#prepared = true;
    const plan = bridgePlan(network, defaultMtu(state, bridgePlan(network).name, network.ipv6));
    await this.#kernel.run(bridgeCommands(plan, state.bridges.get(plan.name)));
    await this.#kernel.tune([plan.name], network.ipv6);
    this.#bridged.set(network.id, network);
    this.#mtus.set(network.id, plan.mtu);
  }

  #linkPlan({ attachment }: AttachedContainer, endpoint: BridgeEndpoint): LinkPlan {
    return linkPlan(attachment.containerId, endpoint, this.#mtus.get(endpoint.network.id));
  }

  async #repairLinks(
    state: HostState,
    containers: readonly AttachedContainer[],
    namespaces: ReadonlySet<string>,
  ): Promise<void> {
    const found = new Map(state.links.map((link) => [link.name, link]));
    for (const container of containers) {
      const { containerId, name, sharedNamespace } = container.attachment;
      for (const endpoint of container.places) {
        if (isDirect(endpoint)) continue; // Skip macvlan and ipvlan links, which have no peer in the host's namespace.
        const plan = linkPlan(containerId, endpoint);
        const link = found.get(plan.name);
        found.delete(plan.name);
        if (link?.up && link.bridge === plan.bridge) continue;
        if (sharedNamespace === undefined && !namespaces.has(namespaceOf(container.attachment))) {
          this.#log.error('network namespace of a container is missing: restart the container', {
            container: name,
          });
          continue;
        }
        this.#log.warn('repairing the network interface of a container', { container: name });
        const repaired =
          link === undefined
            ? this.join(container, endpoint)
            : this.#kernel.run(rejoinCommands(plan));
        await repaired.catch((error) => {
          const reason = messageOf(error);
          this.#log.error('failed to repair the network interface of a container', {
            container: name,
            error: reason,
          });
        });
      }
    }
    await this.#kernel.undo([...found.keys()].map((name) => `link del ${name}`));
  }

  /** Lets bridge traffic through other tools' firewalls, which can be installed or reloaded at any time. */
  async allowInFirewalls(): Promise<void> {
    const bridges = [...this.#bridged.values()].map((network) => bridgePlan(network).name);
    const warnings = await this.#kernel
      .allowInFirewalls(bridges)
      .catch((error) => [`cannot check for third-party firewall rules: ${messageOf(error)}`]);
    this.#warn(warnings);
  }

  #warn(warnings: readonly string[]): void {
    for (const warning of warnings) if (!this.#loggedWarnings.has(warning)) this.#log.warn(warning);
    this.#loggedWarnings = new Set([...this.#loggedWarnings, ...warnings]);
    this.#warnings = warnings;
  }
}

function commandsOf(container: AttachedContainer): string[] {
  const isShared = container.attachment.sharedNamespace !== undefined;
  return containerCommands(interfacesOf(container), isShared);
}
