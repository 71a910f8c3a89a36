import { finishAll } from '../../../shared/async/finish-all.ts';
import { SyncBatches } from '../../../shared/async/sync-batches.ts';
import { messageOf, ShoalError } from '../../../shared/errors.ts';
import type { Network } from '../../../shared/gen/shoal/v1/objects.ts';
import type { Log } from '../../../shared/log.ts';
import { diff, isEmpty, missingLinks, type StaleFlow, withoutLinks } from '../kernel/diff.ts';
import type { Kernel } from '../kernel/kernel.ts';
import { createGatewayCommand, createVxlanCommand, tableTransactions } from '../kernel/render.ts';
import { EMPTY_NAMESPACE, type LinkState, type NamespaceState } from '../kernel/state.ts';
import { forwardedPorts } from '../kernel/tables.ts';
import {
  type EgressLink,
  type HostPort,
  hasIpv6,
  isEncryptedNetwork,
  type LocalLink,
} from '../model/facts.ts';
import type { Families } from '../model/family.ts';
import {
  ENCRYPTED_NAMESPACE,
  GATEWAY_LINK,
  HOST_TABLE,
  networkLink,
  networkNamespace,
  VXLAN_LINK,
} from '../model/names.ts';
import type { NetworkSlice } from '../model/slice.ts';
import type { ViewDiff, ViewIndex } from '../model/view-index.ts';
import type { Shapes, Transition } from './desired-state.ts';
import { type HostInputs, HostPlan } from './host-plan.ts';
import { planBeforeFirstView } from './initial-plan.ts';
import type { ContainerPlan } from './local.ts';
import { assignNatIndexes } from './nat-addresses.ts';
import { type NetworkInputs, NetworkPlan } from './network-plan.ts';
import {
  type HostSettings,
  hostTableOf,
  networkDevices,
  networkHostLink,
  networkShapes,
  type Plan,
  portsOn,
} from './plan.ts';

const NO_HOSTS: ViewIndex['hosts'] = new Map();
const PARALLEL_NAMESPACES = 4;

/** A managed network namespace, with its cached kernel state and its plan. */
type CachedNamespace<Inputs> = {
  /** Undefined if the state must be read from the kernel. */
  state: NamespaceState | undefined;
  plan: Plan<Inputs> | undefined;
  /** Whether the plan has changed since it was computed completely. */
  isIncremental?: boolean;
};

type CachedNetworkNamespace = CachedNamespace<NetworkInputs> & {
  slice: NetworkSlice;
  tuned: boolean;
};

/** The links and ports that the local tasks need in the namespaces. */
export type LocalFacts = Readonly<{
  links: (networkId: string) => readonly LocalLink[];
  egressLinks: readonly EgressLink[];
  hostPorts: readonly HostPort[];
  egressPool: string;
  /** Direct host links of containers that cannot be planned until their other networks are known. */
  unplannedLinks: ReadonlySet<string>;
}>;

/**
 * Manages the host's namespace and the namespace of each overlay network. Caches their state and reconciles it with the
 * managers' network state and the local tasks. Methods that change state must not run concurrently.
 */
export class Namespaces {
  readonly #kernel: Kernel;
  readonly #log: Log;
  readonly #networks = new Map<string, CachedNetworkNamespace>();
  readonly #host: CachedNamespace<HostInputs> = { state: undefined, plan: undefined };
  /** Ids of the networks that the current periodic check has not reached yet. */
  readonly #unchecked = new Set<string>();
  /** The flows that `cutFlows` has yet to end, by namespace. */
  readonly #staleFlows = new Map<string | undefined, readonly StaleFlow[]>();
  readonly #cuts = new SyncBatches();
  #lastError = 'failed to read a network namespace';

  constructor(kernel: Kernel, log: Log) {
    this.#kernel = kernel;
    this.#log = log;
  }

  /** The reason for the most recent failure of `apply`. */
  get lastError(): string {
    return this.#lastError;
  }

  /** Returns the networks that are set up on this host. */
  slices(): NetworkSlice[] {
    return [...this.#networks.values()].map(({ slice }) => slice);
  }

  /** Whether any network on this host is encrypted. */
  get needsEncryption(): boolean {
    return this.slices().some(({ network }) => isEncryptedNetwork(network));
  }

  /** Returns a network that is set up on this host. */
  network(networkId: string): Network | undefined {
    return this.#networks.get(networkId)?.slice.network;
  }

  names(): string[] {
    return [...this.#networks.keys()].map(networkNamespace);
  }

  get hostState(): NamespaceState | undefined {
    return this.#host.state;
  }

  /**
   * Returns the port forwardings that exist in the kernel, which are the entries of the nftables map `ports` in all
   * namespaces.
   */
  boundPorts(): (readonly [string, string])[] {
    return [this.#host, ...this.#networks.values()].flatMap(({ state }) => [
      ...forwardedPorts(state?.table),
    ]);
  }

  /** Returns the outer end of a container's veth pair, or undefined if it does not exist or its state is unknown. */
  peerLink(link: ContainerPlan['interfaces'][number]): LinkState | undefined {
    return this.#namespaceOf(link)?.state?.links.get(link.peer);
  }

  /** Records that the outer ends of a container's veth pairs now exist. They are down until the next `apply`. */
  recordLinks(plan: ContainerPlan): void {
    for (const link of plan.interfaces) {
      const space = this.#namespaceOf(link);
      if (space?.state === undefined) continue;
      const links = new Map(space.state.links).set(link.peer, { kind: 'veth', up: false });
      space.state = { ...space.state, links };
    }
  }

  /** Discards the cached state, so that every namespace is read again before it is changed. */
  invalidate(): void {
    this.#host.state = undefined;
    for (const space of this.#networks.values()) space.state = undefined;
  }

  /** Starts a check for changes by other programs. Each call of `prepare` then checks a few networks. */
  recheck(): void {
    this.#host.state = undefined;
    for (const id of this.#networks.keys()) this.#unchecked.add(id);
  }

  get isChecking(): boolean {
    return this.#unchecked.size > 0;
  }

  forget(): void {
    this.#networks.clear();
    this.#host.plan = undefined;
    this.invalidate();
  }

  /** Records the changes of the managers' network state for the next `apply`. Call it for every commit of the view. */
  note(diff: ViewDiff): void {
    for (const space of [this.#host, ...this.#networks.values()]) {
      if (space.state === undefined) space.plan = undefined;
      space.plan?.note(diff);
    }
  }

  /**
   * Selects the networks to set up on this host from the managers' network state. Networks in `used` are kept even if
   * the managers no longer list them. Returns the namespaces to remove.
   */
  choose({ slices }: ViewIndex, used: ReadonlySet<string>): string[] {
    for (const [id, slice] of slices) {
      const known = this.#networks.get(id);
      if (known !== undefined) known.slice = slice;
      else this.#networks.set(id, { state: undefined, plan: undefined, tuned: false, slice });
    }
    const gone = [...this.#networks.keys()].filter((id) => !slices.has(id) && !used.has(id));
    for (const id of gone) this.#networks.delete(id);
    return gone.map(networkNamespace);
  }

  /** Creates missing namespaces and devices, and reads any state that is not cached. */
  async prepare(
    settings: HostSettings,
    existing: ReadonlySet<string> | undefined,
    canEncrypt: boolean,
  ): Promise<void> {
    if (this.#host.state === undefined) {
      this.#host.state = await this.#kernel.dump(
        undefined,
        hostTableOf(settings),
        hostTableOf(settings, settings.families[1]),
      );
    }
    await this.#checkNext();
    const unknown = [...this.#networks].filter(([, { state }]) => state === undefined);
    if (unknown.length > 0) {
      const found = existing ?? new Set(await this.#kernel.namespaces());
      await this.#read(unknown, found, settings.families);
    }
    await this.#createDevices(settings, canEncrypt);
    await this.#tune();
  }

  /** Reconciles all namespaces. Networks come before the host, which routes to them. Returns true on success. */
  async apply(
    settings: HostSettings,
    view: ViewIndex | undefined,
    local: LocalFacts,
  ): Promise<boolean> {
    const host = this.#host.state;
    if (host === undefined) return false;
    const networks = this.slices().map(({ network }) => network);
    const natIndexes = assignNatIndexes(networks, host.routes, settings.families[0]);
    let good = true;
    await inParallel([...this.#networks], async ([id, space]) => {
      const inputs = {
        slice: space.slice,
        hosts: view?.hosts ?? NO_HOSTS,
        locals: local.links(id),
        hostPorts: portsOn(local.hostPorts, id),
        natIndex: natIndexes.get(id) ?? 0,
      };
      good = (await this.#applyNetwork(settings, space, inputs, view?.revision ?? 0)) && good;
    });
    return (await this.#applyHost(settings, view, local, natIndexes)) && good;
  }

  /** Ends the UDP flows to the backends that `apply` has removed so far. Calls resolve in order, and never reject. */
  cutFlows(): Promise<void> {
    return this.#cuts.run('', () => {
      const pending = [...this.#staleFlows];
      this.#staleFlows.clear();
      return inParallel(pending, ([name, flows]) => this.#kernel.cutFlows(name, flows));
    });
  }

  /**
   * Removes network namespaces. Their devices are deleted first, because the kernel destroys a namespace
   * asynchronously.
   */
  async remove(names: readonly string[]): Promise<void> {
    if (names.length === 0) return;
    await this.cutFlows();
    await inParallel(names, async (name) => {
      await this.#kernel.removeLinks(name, [VXLAN_LINK, GATEWAY_LINK]).catch((error: unknown) => {
        this.#log.warn('failed to remove the interfaces of a network', {
          name,
          error: messageOf(error),
        });
      });
    });
    await this.#kernel.removeNamespaces(names);
  }

  async removeHost(): Promise<void> {
    await this.#kernel.removeHost(HOST_TABLE);
  }

  #namespaceOf({
    networkId,
    peerNamespace,
  }: ContainerPlan['interfaces'][number]): CachedNamespace<never> | undefined {
    return peerNamespace === undefined ? this.#host : this.#networks.get(networkId);
  }

  /** Checks the next few networks, and discards the cached state of those that another program has changed. */
  async #checkNext(): Promise<void> {
    if (!this.isChecking) return;
    const ids = [...this.#unchecked].slice(0, PARALLEL_NAMESPACES);
    for (const id of ids) this.#unchecked.delete(id);
    await inParallel(ids, async (id) => {
      const space = this.#networks.get(id);
      if (space?.state === undefined) return;
      // A full plan also verifies the incremental changes since the last check.
      if (space.isIncremental) space.plan = undefined;
      if (await this.#kernel.matches(networkNamespace(id), space.state)) {
        // The host's sysctls may have been reloaded.
        await this.#kernel.tune(undefined, [networkLink(id)], hasIpv6(space.slice.network));
      } else {
        space.state = undefined;
      }
    });
  }

  async #read(
    unknown: readonly [string, CachedNetworkNamespace][],
    found: ReadonlySet<string>,
    families: Families,
  ): Promise<void> {
    // A new namespace is known to be empty. An existing one must be read.
    const fresh = unknown.filter(([id]) => !found.has(networkNamespace(id)));
    await this.#kernel.createNamespaces(fresh.map(([id]) => networkNamespace(id)));
    for (const [, space] of fresh) space.state = EMPTY_NAMESPACE;
    await inParallel(unknown, async ([id, space]) => {
      space.tuned = false;
      space.state ??= await this.#readOrRecreate(
        networkNamespace(id),
        networkShapes(space.slice, families),
      );
    });
  }

  /**
   * Reads a namespace's state, or recreates the namespace if only its file under /run/netns is left. Returns undefined
   * if the namespace exists but cannot be read. It is then left unchanged, because containers may depend on it.
   */
  async #readOrRecreate(name: string, shapes: Shapes): Promise<NamespaceState | undefined> {
    try {
      return await this.#kernel.dump(name, ...shapes);
    } catch (error) {
      const fields = { name, error: messageOf(error) };
      if (await this.#kernel.isNamespace(name)) {
        this.#log.warn('failed to read a network namespace, will retry', fields);
        return undefined;
      }
      this.#log.warn('recreating a network namespace whose mount is missing', fields);
      await this.#kernel.removeNamespaces([name]);
      await this.#kernel.createNamespaces([name]);
      return EMPTY_NAMESPACE;
    }
  }

  /** Creates the VXLAN devices and the links between the host and each network. */
  async #createDevices(settings: HostSettings, canEncrypt: boolean): Promise<void> {
    const lines: string[] = [];
    const encrypted: string[] = [];
    for (const [id, space] of this.#networks) {
      const { state } = space;
      if (state === undefined) continue;
      const host = this.#host.state ?? EMPTY_NAMESPACE;
      const wanted = networkDevices(settings, space.slice.network);
      const missing = new Set(missingLinks(state, wanted));
      // Both ends of a veth pair are created and deleted together, so an end without its peer is stale.
      if (!host.links.has(networkLink(id))) missing.add(GATEWAY_LINK);
      // Without WireGuard, skip the VXLAN device of an encrypted network. `apply` then reports the missing device as a
      // failure of this network only.
      if (isEncryptedNetwork(space.slice.network) && !canEncrypt) missing.delete(VXLAN_LINK);
      if (missing.size === 0) continue;
      const stale = [...missing].filter((name) => state.links.has(name));
      await this.#kernel.removeLinks(networkNamespace(id), stale);
      space.state = withNewLinks(
        state,
        [...missing].flatMap((name) => {
          const link = wanted.get(name);
          return link === undefined ? [] : [[name, link] as const];
        }),
      );
      space.tuned = false;
      const [vxlan, gateway] = [wanted.get(VXLAN_LINK), wanted.get(GATEWAY_LINK)];
      if (vxlan !== undefined && missing.has(VXLAN_LINK)) {
        const line = createVxlanCommand(VXLAN_LINK, networkNamespace(id), vxlan);
        // A VXLAN device sends through the namespace that it was created in, even after it is moved.
        (isEncryptedNetwork(space.slice.network) ? encrypted : lines).push(line);
      }
      if (gateway !== undefined && missing.has(GATEWAY_LINK)) {
        lines.push(await this.#gatewayLine(settings, id, space.slice, gateway));
      }
    }
    await this.#kernel.createLinks(lines);
    if (encrypted.length > 0) await this.#kernel.createLinks(encrypted, ENCRYPTED_NAMESPACE);
  }

  async #gatewayLine(
    settings: HostSettings,
    id: string,
    { network }: NetworkSlice,
    gateway: LinkState,
  ): Promise<string> {
    const host = this.#host.state ?? EMPTY_NAMESPACE;
    const name = networkLink(id);
    if (host.links.has(name)) await this.#kernel.removeLinks(undefined, [name]);
    const link = networkHostLink(settings, network);
    this.#host.state = withNewLinks(host, [[name, link]]);
    const namespace = networkNamespace(id);
    return createGatewayCommand({ name, link }, { name: GATEWAY_LINK, namespace, link: gateway });
  }

  async #tune(): Promise<void> {
    const untuned = [...this.#networks].filter(([, { tuned }]) => !tuned);
    if (untuned.length === 0) return;
    await inParallel(untuned, async ([id, space]) => {
      await this.#kernel.tune(networkNamespace(id), [], hasIpv6(space.slice.network));
      space.tuned = true;
    });
    for (const ipv6 of [false, true]) {
      const links = untuned
        .filter(([, { slice }]) => hasIpv6(slice.network) === ipv6)
        .map(([id]) => networkLink(id));
      if (links.length > 0) await this.#kernel.tune(undefined, links, ipv6);
    }
  }

  async #applyNetwork(
    settings: HostSettings,
    space: CachedNetworkNamespace,
    inputs: NetworkInputs,
    revision: number,
  ): Promise<boolean> {
    const { state } = space;
    if (state === undefined) return false;
    const step = nextStep(space, state, NetworkPlan, settings, inputs);
    const name = networkNamespace(inputs.slice.network.id);
    return step === undefined || this.#applyStep(space, name, step, revision);
  }

  async #applyHost(
    settings: HostSettings,
    view: ViewIndex | undefined,
    { egressLinks, hostPorts, egressPool, unplannedLinks }: LocalFacts,
    natIndexes: ReadonlyMap<string, number>,
  ): Promise<boolean> {
    const { state } = this.#host;
    if (state === undefined) return false;
    const slices = this.slices();
    const networks = slices.map(({ network }) => network);
    let step = nextStep(this.#host, state, HostPlan, settings, {
      networks,
      hosts: view?.hosts ?? NO_HOSTS,
      ingress: slices.find(({ isIngress }) => isIngress),
      natIndexes,
      egressLinks,
      egressPool,
      hostPorts,
      hasTable6: state.table6 !== undefined,
    });
    if (step === undefined) return true;
    if (view === undefined) {
      const merged = planBeforeFirstView(state, step.result, egressPool, unplannedLinks);
      step = { ...step, after: merged, result: merged };
    }
    return this.#applyStep(this.#host, undefined, step, view?.revision ?? 0);
  }

  /** Applies a step to the kernel. After a failure, the cached state is discarded. */
  async #applyStep(
    space: CachedNamespace<never>,
    name: string | undefined,
    { before, after, result, shapes: [shape, shape6] }: Step,
    revision: number,
  ): Promise<boolean> {
    try {
      const changes = diff(before, after, VXLAN_LINK);
      const [missing] = changes.createLinks.keys();
      if (missing !== undefined)
        throw new ShoalError('internal', `network interface ${missing} does not exist`);
      if (!isEmpty(changes) && result.table !== undefined) {
        const transactions = tableTransactions(shape, result.table, changes.table, revision);
        if (shape6 !== undefined && result.table6 !== undefined && changes.table6 !== undefined) {
          const { table6 } = changes;
          transactions.push(...tableTransactions(shape6, result.table6, table6, revision));
        }
        if (changes.cut.length > 0)
          this.#staleFlows.set(name, [...(this.#staleFlows.get(name) ?? []), ...changes.cut]);
        await this.#kernel.apply(name, changes, transactions);
      }
      space.state = result;
      return true;
    } catch (error) {
      space.state = undefined;
      this.#lastError = messageOf(error);
      this.#log.warn('failed to update a network namespace, will retry', {
        name: name ?? 'host',
        error: messageOf(error),
      });
      return false;
    }
  }
}

/** A change to a namespace. `result` is the complete state after the change. */
type Step = Transition & Readonly<{ result: NamespaceState; shapes: Shapes }>;

/**
 * Brings the plan of a namespace up to date, and returns the step from the cached `state` to the plan. Returns undefined
 * if nothing has changed. The step covers only the changed entries if `state` is the plan's previous result. Otherwise,
 * the namespace is planned and compared completely.
 */
function nextStep<Inputs>(
  space: CachedNamespace<Inputs>,
  state: NamespaceState,
  FullPlan: new (settings: HostSettings, inputs: Inputs) => Plan<Inputs>,
  settings: HostSettings,
  inputs: Inputs,
): Step | undefined {
  if (space.plan?.desired.owns(state) && space.plan.update(settings, inputs)) {
    const { desired } = space.plan;
    const transition = desired.commit(state.links);
    if (transition === undefined) return undefined;
    space.isIncremental = true;
    return { ...transition, result: desired.state, shapes: desired.shapes };
  }
  space.plan = new FullPlan(settings, inputs);
  space.isIncremental = false;
  const { state: result, shapes } = space.plan.desired;
  return { before: state, after: result, result, shapes };
}

/** Returns the state after links were created or recreated. They are down and have no addresses or routes. */
function withNewLinks(
  state: NamespaceState,
  created: readonly (readonly [string, LinkState])[],
): NamespaceState {
  const cleared = withoutLinks(state, new Set(created.map(([name]) => name)), VXLAN_LINK);
  const links = new Map(cleared.links);
  for (const [name, link] of created) links.set(name, { ...link, up: false });
  return { ...cleared, links };
}

/** Processes at most PARALLEL_NAMESPACES items at a time. More would only queue on the kernel's routing lock. */
async function inParallel<T>(items: readonly T[], work: (item: T) => Promise<void>): Promise<void> {
  const queue = items.values();
  const worker = async () => {
    for (const item of queue) await work(item);
  };
  await finishAll(Array.from({ length: Math.min(PARALLEL_NAMESPACES, items.length) }, worker));
}
