import { Limiter } from '../../../shared/async/limiter.ts';
import type { Clock, Timer } from '../../../shared/clock.ts';
import { isShoalError, messageOf, ShoalError } from '../../../shared/errors.ts';
import { newHexId } from '../../../shared/ids.ts';
import type { Log } from '../../../shared/log.ts';
import { sameValue } from '../../../shared/model/equal.ts';
import {
  type AddressRanges,
  DEFAULT_RANGES,
} from '../../../shared/model/network/address-ranges.ts';
import type { Random } from '../../../shared/random.ts';
import type { PortReserver } from '../kernel/ports.ts';
import type { RuleChange } from '../kernel/rule-changes.ts';
import { BridgeConfigurator } from './configurator.ts';
import {
  type AttachedContainer,
  type BridgeEndpoint,
  namesOf,
  needsHiddenEgress,
  networkStatusOf,
  withContainerName,
  withoutLinkAlias,
} from './container.ts';
import type { NamedContainer } from './container-names.ts';
import { ContainerTable } from './container-table.ts';
import {
  BRIDGE_ID,
  findNetwork,
  HIDDEN_EGRESS_ID,
  hiddenEgressNetwork,
  isClusterScoped,
  isHidden,
  isPredefined,
  type NetworkSettings,
  NO_NETWORK_SETTINGS,
} from './definitions.ts';
import type { BridgeKernel } from './kernel.ts';
import { type HostState, SHORT_ID } from './links.ts';
import { namespaceOf } from './names.ts';
import { type DefinitionStore, NetworkTable } from './network-table.ts';
import { isOnParent } from './options.ts';
import type {
  EndpointRequest,
  HostAttachment,
  HostMember,
  HostNetwork,
  HostNetworkSpec,
  HostNetworkStatus,
  HostNetworks,
  NetworkChange,
} from './types.ts';

/**
 * Interval for checking the kernel's network state, which other programs can change at any time. While no container
 * runs, the check is postponed until the next attach.
 */
const VERIFY_MS = 60_000;

export type HostNetworksDeps = Readonly<{
  kernel: BridgeKernel;
  ports: PortReserver;
  store: DefinitionStore;
  clock: Clock;
  random: Random;
  log: Log;
  settings?: NetworkSettings | undefined;
  /** Returns the subnets of the overlays on this host. A new bridge avoids them, so that a container can join both. */
  overlaySubnets?: (() => readonly string[]) | undefined;
  /** Returns this host's address ranges. Call `rangesChanged` when they may have changed. */
  ranges?: (() => AddressRanges) | undefined;
  /** Updates the DNS servers with the current containers. */
  onNames: (containers: readonly NamedContainer[]) => Promise<void>;
  onChange: (change: NetworkChange) => void;
}>;

/**
 * Manages this host's bridge networks and their containers. Changes run one at a time, and each is either applied
 * completely or rolled back. The kernel state is verified and repaired at startup and once a minute.
 */
export class HostNetworkController implements HostNetworks {
  readonly #deps: HostNetworksDeps;
  readonly #queue = new Limiter(1);
  readonly #networks: NetworkTable;
  readonly #configurator: BridgeConfigurator;
  readonly #containers: ContainerTable;
  #verifyTimer: Timer | undefined;
  #verifiedAtMs = 0;
  /** Running containers that have not been adopted yet. Undefined once adoption has succeeded. */
  #unadopted: readonly HostAttachment[] | undefined = [];
  #closed = false;
  #ranges = DEFAULT_RANGES;

  constructor(deps: HostNetworksDeps) {
    this.#deps = deps;
    const { settings = NO_NETWORK_SETTINGS } = deps;
    this.#networks = new NetworkTable(deps.store, settings, () => this.#ranges);
    this.#containers = new ContainerTable(deps);
    this.#configurator = new BridgeConfigurator(deps.kernel, deps.log, settings.allowDirectRouting);
  }

  get warnings(): readonly string[] {
    return [...this.#configurator.warnings, ...this.#networks.warnings];
  }

  list(): readonly HostNetwork[] {
    return this.#networks.all;
  }

  get(network: string): HostNetwork {
    return this.#networks.get(network);
  }

  members(networkId: string): readonly HostMember[] {
    return this.#containers.members(networkId);
  }

  statusOf(containerId: string): HostNetworkStatus | undefined {
    const container = this.#containers.get(containerId);
    return container === undefined ? undefined : networkStatusOf(container);
  }

  /** Returns a container's attach request, with its current name. */
  attachment(containerId: string): HostAttachment | undefined {
    return this.#containers.get(containerId)?.attachment;
  }

  adopt(running: readonly HostAttachment[]): Promise<void> {
    return this.#queue.run(async () => {
      this.#unadopted = running;
      try {
        await this.#begin();
      } catch (error) {
        // Only log the error, because throwing at startup would make the host leave its cluster. The next operation on
        // a host-local network retries the initialization and reports the error.
        const reason = messageOf(error);
        this.#deps.log.error('local networks are not initialized yet', { error: reason });
      }
    });
  }

  attach(attachment: HostAttachment, signal: AbortSignal): Promise<HostNetworkStatus> {
    return this.#queue.run(async () => {
      signal.throwIfAborted();
      await this.#begin();
      const known = this.#containers.get(attachment.containerId);
      if (known !== undefined) return networkStatusOf(known);
      await this.#verifyIfStale();
      const container: AttachedContainer = { attachment, places: [], ports: [], held: [] };
      try {
        for (const request of attachment.endpoints) {
          const endpoint = await this.#allocateEndpoint(request, container);
          container.places = [...container.places, endpoint];
        }
        await this.#addHidden(container);
        await this.#containers.publish(container);
        await this.#configurator.attach(container);
        signal.throwIfAborted();
        this.#containers.add(container);
        await this.#syncRulesAndNames();
      } catch (error) {
        await this.#tearDown(container);
        throw setupError(error);
      }
      if (this.#containers.all.length === 1) this.#verifyLater();
      return networkStatusOf(container);
    });
  }

  detach(containerId: string): Promise<void> {
    return this.#queue.run(async () => {
      const container = this.#containers.get(containerId);
      if (container !== undefined) await this.#tearDown(container);
    });
  }

  connect(containerId: string, request: EndpointRequest): Promise<HostNetworkStatus> {
    return this.#queue.run(async () => {
      await this.#begin();
      const container = this.#requireAttached(containerId);
      const { places } = container;
      const endpoint = await this.#allocateEndpoint(request, container);
      container.places = [...places, endpoint];
      try {
        await this.#configurator.join(container, endpoint);
        // The ports are not published yet if the container was only on internal networks.
        if (container.ports.length === 0) await this.#containers.publish(container);
        await this.#syncRulesAndNames();
      } catch (error) {
        container.places = places;
        await this.#leave(container, endpoint);
        throw error;
      }
      this.#deps.onChange({ action: 'connect', network: endpoint.network, containerId });
      return networkStatusOf(container);
    });
  }

  disconnect(containerId: string, wanted: string): Promise<HostNetworkStatus> {
    return this.#queue.run(async () => {
      await this.#begin();
      const network = this.get(wanted);
      const container = this.#requireAttached(containerId);
      const endpoint = container.places.find((each) => each.network.id === network.id);
      if (endpoint === undefined) {
        throw new ShoalError(
          'permission-denied',
          `container ${containerId} is not connected to network ${network.name}`,
        );
      }
      container.places = container.places.filter((each) => each !== endpoint);
      const hidden = await this.#addHidden(container);
      if (hidden !== undefined) await this.#configurator.join(container, hidden);
      await this.#syncRulesAndNames();
      await this.#configurator.leave(container, endpoint);
      this.#deps.onChange({ action: 'disconnect', network, containerId });
      return networkStatusOf(container);
    });
  }

  /** Adds or removes the hidden egress network after a container has joined or left cluster networks. */
  updateEgress(containerId: string, cluster: HostAttachment['cluster']): Promise<void> {
    return this.#queue.run(async () => {
      await this.#begin();
      const container = this.#requireAttached(containerId);
      container.attachment = { ...container.attachment, cluster };
      const hidden = await this.#addHidden(container);
      if (hidden !== undefined) {
        await this.#configurator.join(container, hidden);
        if (container.ports.length === 0) await this.#containers.publish(container);
      }
      const exit = container.places.find(({ network }) => network.id === HIDDEN_EGRESS_ID);
      const isOver = exit !== undefined && cluster !== 'open';
      if (isOver) container.places = container.places.filter((endpoint) => endpoint !== exit);
      await this.#syncRulesAndNames();
      if (isOver) await this.#configurator.leave(container, exit);
    });
  }

  rename(containerId: string, name: string): Promise<void> {
    return this.#queue.run(async () => {
      const container = this.#containers.get(containerId);
      if (container === undefined) return;
      const attachment = { ...container.attachment, name };
      container.attachment = attachment;
      container.places = container.places.map((endpoint) =>
        withContainerName(endpoint, attachment),
      );
      await this.#publishNames();
    });
  }

  unlink(containerId: string, alias: string): Promise<void> {
    return this.#queue.run(async () => {
      const container = this.#containers.get(containerId);
      if (container === undefined) return;
      container.places = container.places.map((endpoint) => withoutLinkAlias(endpoint, alias));
      await this.#publishNames();
    });
  }

  create(spec: HostNetworkSpec): Promise<HostNetwork> {
    return this.#queue.run(async () => {
      await this.#begin();
      const network = await this.#createNetwork(newHexId(this.#deps.random), spec);
      this.#deps.onChange({ action: 'create', network });
      return network;
    });
  }

  remove(wanted: string): Promise<void> {
    return this.#queue.run(async () => {
      await this.#begin();
      const network = this.get(wanted);
      const { id, name } = network;
      if (isPredefined(network)) {
        throw new ShoalError(
          'permission-denied',
          `${name} is a pre-defined network and cannot be removed`,
        );
      }
      const [member] = this.members(id);
      if (member !== undefined) {
        throw new ShoalError(
          'permission-denied',
          `error while removing network: network ${name} has active endpoints (name:"${member.name}" id:"${member.endpoint.endpointId.slice(0, SHORT_ID)}")`,
        );
      }
      const user = this.list().find(({ configFrom }) => configFrom === name);
      if (user !== undefined) {
        throw new ShoalError(
          'permission-denied',
          `configuration network "${name}" is in use by network ${user.name}`,
        );
      }
      await this.#removeNetwork(network);
      this.#deps.onChange({ action: 'destroy', network });
    });
  }

  async #createNetwork(id: string, spec: HostNetworkSpec): Promise<HostNetwork> {
    const { kernel, clock } = this.#deps;
    const state = await kernel.read();
    const subnets = [...state.subnets, ...(this.#deps.overlaySubnets?.() ?? [])];
    const context = { id, nowMs: clock.now(), state: { ...state, subnets } };
    const network = await this.#networks.add(spec, context);
    if (network.configOnly) return network;
    try {
      if (isOnParent(network)) await this.#configurator.createParent(network, state);
      else await this.#configurator.createBridge(network, state);
      await this.#configurator.applyTable(this.#containers.all);
    } catch (error) {
      await this.#networks.remove(network);
      await this.#removeLinks(network);
      throw error;
    }
    return network;
  }

  async #removeNetwork(network: HostNetwork): Promise<void> {
    await this.#networks.remove(network);
    if (network.configOnly) return;
    await this.#removeLinks(network);
    await this.#configurator.applyTable(this.#containers.all);
  }

  /** Returns the node-local cluster networks that have no tasks. */
  #unusedClusterNetworks(): HostNetwork[] {
    return this.list().filter((one) => isClusterScoped(one) && this.members(one.id).length === 0);
  }

  /**
   * Removes the bridge or unused parent VLAN link of a network that has already been deleted from this host's list of
   * networks.
   */
  async #removeLinks(network: HostNetwork): Promise<void> {
    if (!isOnParent(network)) return this.#configurator.removeBridge(network);
    await this.#configurator.removeParents(this.list(), await this.#deps.kernel.read());
  }

  /** Triggers an immediate check after another program has changed the host's firewall rules. */
  rulesChanged(change: RuleChange): void {
    if (this.#closed || this.#configurator.isIdle) return;
    if (change === 'lost') void this.#verifyNow();
    else void this.#queue.run(() => this.#configurator.allowInFirewalls());
  }

  /** Moves the bridges that Shoal creates on demand into the current ranges. The default bridge moves only if it is unused. */
  rangesChanged(): void {
    const ranges = this.#deps.ranges?.() ?? DEFAULT_RANGES;
    if (sameValue(ranges, this.#ranges)) return;
    this.#ranges = ranges;
    if (this.#unadopted === undefined) void this.#verifyNow(true);
  }

  #withHidden(): HostNetwork[] {
    return [...this.list(), hiddenEgressNetwork(this.#ranges)];
  }

  async close(): Promise<void> {
    this.#closed = true;
    this.#verifyTimer?.cancel();
    this.#verifyTimer = undefined;
    await this.#queue.run(async () => {
      await Promise.all(this.#containers.all.map((one) => this.#containers.release(one)));
    });
    await this.#deps.kernel.close();
  }

  /** Loads the networks and adopts the running containers. Does nothing once it has succeeded. */
  async #begin(): Promise<void> {
    if (this.#unadopted === undefined) return;
    const { kernel, log } = this.#deps;
    const state = await kernel.read();
    this.#ranges = this.#deps.ranges?.() ?? DEFAULT_RANGES;
    await this.#networks.load(state);
    for (const attachment of this.#unadopted) {
      const { containerId, name } = attachment;
      if (this.#containers.get(containerId) !== undefined) continue;
      try {
        await this.#adoptOne(attachment, state);
      } catch (error) {
        const reason = messageOf(error);
        log.warn('failed to restore the network attachments of a container', {
          container: name,
          error: reason,
        });
      }
    }
    await this.#reconcile(state);
    this.#unadopted = undefined;
  }

  #requireAttached(containerId: string): AttachedContainer {
    const container = this.#containers.get(containerId);
    if (container !== undefined) return container;
    throw new ShoalError('failed-precondition', `container ${containerId} is not running`);
  }

  async #adoptOne(attachment: HostAttachment, state: HostState): Promise<void> {
    const networks = this.#withHidden();
    const isInside = attachment.endpoints.some(({ network }) => {
      const found = findNetwork(networks, network);
      return found !== undefined && isOnParent(found);
    });
    const namespace = namespaceOf(attachment);
    const inside = isInside ? await this.#deps.kernel.readContainerLinks(namespace) : [];
    const links = [...state.links, ...inside];
    await this.#containers.adopt(attachment, networks, links, state.table);
  }

  async #allocateEndpoint(
    request: EndpointRequest,
    container: AttachedContainer,
  ): Promise<BridgeEndpoint> {
    if (request.definition && !this.list().some(({ id }) => id === request.network)) {
      await this.#createNetwork(request.network, request.definition);
    }
    const { id, name } = this.get(request.network);
    if (container.places.some(({ network }) => network.id === id)) {
      throw new ShoalError(
        'permission-denied',
        `endpoint with name ${container.attachment.name} already exists in network ${name}`,
      );
    }
    await this.#ensureBridge(this.get(id));
    return this.#containers.allocateEndpoint(this.get(id), request, container);
  }

  /** Adds the hidden egress network if the container needs it. Returns the new endpoint, if any. */
  async #addHidden(container: AttachedContainer): Promise<BridgeEndpoint | undefined> {
    const { places, attachment } = container;
    if (attachment.sharedNamespace !== undefined) return undefined;
    const isAttached = places.some(({ network }) => network.id === HIDDEN_EGRESS_ID);
    if (isAttached || !needsHiddenEgress(places, attachment.cluster)) return undefined;
    const network = hiddenEgressNetwork(this.#ranges);
    await this.#ensureBridge(network);
    const allocated = this.#containers.allocateEndpoint(
      network,
      { network: network.id },
      container,
    );
    container.places = [...places, allocated];
    return allocated;
  }

  async #ensureBridge(network: HostNetwork): Promise<void> {
    if (network.driver !== 'bridge' || this.#configurator.hasBridge(network.id)) return;
    const state = await this.#deps.kernel.read();
    const isDefault = network.id === BRIDGE_ID;
    if (isDefault) this.#networks.updateDefault(state);
    await this.#configurator.createBridge(isDefault ? this.get(BRIDGE_ID) : network, state);
  }

  /** Rolls back a failed attempt to connect a container to a network. The caller reports the original error. */
  async #leave(container: AttachedContainer, endpoint: BridgeEndpoint): Promise<void> {
    try {
      await this.#configurator.leave(container, endpoint);
      await this.#syncRulesAndNames();
    } catch (error) {
      // The next periodic check of the kernel state removes any leftover links and rules.
      this.#deps.log.warn('failed to disconnect a container from a network', {
        container: container.attachment.name,
        network: endpoint.network.name,
        error: messageOf(error),
      });
    }
  }

  /** Updates the nftables rules and DNS names for the current containers. */
  async #syncRulesAndNames(): Promise<void> {
    await this.#configurator.applyTable(this.#containers.all);
    await this.#publishNames();
  }

  #publishNames(): Promise<void> {
    return this.#deps.onNames(this.#containers.all.map(namesOf));
  }

  /**
   * Removes a container's network setup, even if it is incomplete. Its ports are released last, after the rules that
   * forward them.
   */
  async #tearDown(container: AttachedContainer): Promise<void> {
    const { containerId, name } = container.attachment;
    this.#containers.delete(containerId);
    try {
      await this.#syncRulesAndNames();
      await this.#configurator.detach(container);
      for (const network of this.#unusedClusterNetworks()) await this.#removeNetwork(network);
    } catch (error) {
      // The next periodic check of the kernel state removes any leftover links and rules.
      this.#deps.log.warn('failed to remove the network attachments of a container', {
        container: name,
        error: messageOf(error),
      });
    } finally {
      await this.#containers.release(container);
    }
  }

  async #reconcile(state: HostState): Promise<void> {
    // Forget the unused cluster networks. Their links then belong to no network and are removed below.
    for (const network of this.#unusedClusterNetworks()) await this.#networks.remove(network);
    const containers = this.#containers.all;
    const used = new Set(
      containers.flatMap(({ places }) => places.map(({ network }) => network.id)),
    );
    const present = new Set([...state.bridges.values()].map(({ networkId }) => networkId));
    const isWanted = ({ id, driver }: HostNetwork) => {
      if (driver !== 'bridge') return false;
      // The default bridge is created lazily, for the first container that needs it.
      if (id === BRIDGE_ID) return used.has(id) || present.has(id);
      return !isHidden({ id }) || used.has(id);
    };
    const networks = this.#withHidden().filter(isWanted);
    await this.#reconcileParents(state);
    await this.#configurator.reconcile(state, networks, containers);
    await this.#publishNames();
    this.#verifiedAtMs = this.#deps.clock.monotonicMs();
    this.#verifyLater();
  }

  /** Recreates missing parent VLAN links, which do not survive a reboot, and removes unused ones. */
  async #reconcileParents(state: HostState): Promise<void> {
    for (const network of this.list().filter(isOnParent)) {
      await this.#configurator.createParent(network, state).catch((error) => {
        // Continue with the other networks. Attaching a container to the failed network reports the error.
        const reason = messageOf(error);
        this.#deps.log.error('failed to create the parent interface of a network', {
          network: network.name,
          error: reason,
        });
      });
    }
    await this.#configurator.removeParents(this.list(), state);
  }

  /**
   * Verifies the kernel state before an attach if no container has been running and the last verification is too old.
   */
  async #verifyIfStale(): Promise<void> {
    const { kernel, clock } = this.#deps;
    if (this.#containers.all.length > 0 || this.#configurator.isIdle) return;
    if (clock.monotonicMs() - this.#verifiedAtMs >= VERIFY_MS)
      await this.#reconcile(await kernel.read());
  }

  #verifyLater(): void {
    this.#verifyTimer?.cancel();
    this.#verifyTimer = undefined;
    if (this.#closed || this.#containers.all.length === 0) return;
    this.#verifyTimer = this.#deps.clock.after(VERIFY_MS, () => void this.#verifyNow());
  }

  #verifyNow(haveRangesChanged = false): Promise<void> {
    return this.#queue.run(async () => {
      if (this.#closed) return;
      try {
        const state = await this.#deps.kernel.read();
        if (haveRangesChanged) this.#networks.updateDefault(state);
        await this.#reconcile(state);
      } catch (error) {
        const reason = messageOf(error);
        this.#deps.log.error('failed to repair local networks', { error: reason });
        this.#verifyLater();
      }
    });
  }
}

/** The errors that already have Docker's prefix. */
const prefixed = new WeakSet<ShoalError>();

/** Adds Docker's message prefix to an attach error and keeps its code. */
export function setupError(error: unknown): unknown {
  if (!isShoalError(error) || prefixed.has(error)) return error;
  const message = `failed to set up container networking: ${error.message}`;
  const result = new ShoalError(error.code, message, { cause: error });
  prefixed.add(result);
  return result;
}
