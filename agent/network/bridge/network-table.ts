import { ShoalError } from '../../../shared/errors.ts';
import {
  type AddressRanges,
  DEFAULT_RANGES,
} from '../../../shared/model/network/address-ranges.ts';
import { formatCidr, parseCidr, subnetsOverlap } from '../../../shared/model/network/cidr.ts';
import {
  DEFAULT_POOLS,
  firstAddress,
  freeSubnet,
  type PoolRange,
  withPrefixOf,
} from './addresses.ts';
import {
  applyConfigFrom,
  BRIDGE_ID,
  defineNetwork,
  findNetwork,
  isPredefined,
  type NetworkSettings,
  predefinedNetworks,
  subnetsExhaustedError,
} from './definitions.ts';
import type { HostState } from './links.ts';
import { defaultMtu } from './mtu.ts';
import { DEFAULT_BRIDGE } from './names.ts';
import { isOnParent, parentOptions } from './options.ts';
import type { HostNetwork, HostNetworkSpec } from './types.ts';

/** Persistent storage for user-defined networks. */
export interface DefinitionStore {
  /** Set if `load` had to skip networks. The message names the file and the remedy. */
  readonly damage?: string | undefined;
  load(): Promise<readonly HostNetwork[]>;
  /** Replaces all stored networks. They are on disk when it resolves. */
  save(networks: readonly HostNetwork[]): Promise<void>;
}

/** The networks of this host, which are `bridge`, `host`, `none` and the user-defined ones. */
export class NetworkTable {
  readonly #store: DefinitionStore;
  readonly #settings: NetworkSettings;
  readonly #ranges: () => AddressRanges;
  #networks: readonly HostNetwork[] = predefinedNetworks('');

  constructor(store: DefinitionStore, settings: NetworkSettings, ranges = () => DEFAULT_RANGES) {
    this.#ranges = ranges;
    this.#store = store;
    this.#settings = settings;
  }

  get all(): readonly HostNetwork[] {
    return this.#networks;
  }

  get(wanted: string): HostNetwork {
    const found = findNetwork(this.#networks, wanted);
    if (found !== undefined) return found;
    throw new ShoalError('not-found', [`network ${wanted} not found`, ...this.warnings].join(': '));
  }

  get warnings(): readonly string[] {
    return this.#store.damage === undefined ? [] : [this.#store.damage];
  }

  async load(state: HostState): Promise<void> {
    const own = await this.#store.load();
    this.#networks = [...predefinedNetworks(''), ...own];
    this.#chooseDefault(state);
  }

  /**
   * Chooses a new subnet for the default bridge if a route that appeared since startup overlaps it, and updates its MTU.
   * Call this before creating the bridge.
   */
  updateDefault(state: HostState): void {
    const [{ subnet = '', gateway = '' } = {}] = this.get(BRIDGE_ID).pools;
    const isFree = !state.subnets.some((other) => subnetsOverlap(subnet, other));
    this.#chooseDefault(state, isFree ? withPrefixOf(gateway, subnet) : '');
  }

  async add(
    given: HostNetworkSpec,
    context: Readonly<{ id: string; nowMs: number; state: HostState }>,
  ): Promise<HostNetwork> {
    const spec = applyConfigFrom(given, this.#networks);
    const isBridge = spec.driver === 'bridge';
    const options = { ...(isBridge && this.#settings.defaultOptions), ...spec.options };
    if (isOnParent(spec) && options.parent !== undefined) {
      const { parent, vlan } = parentOptions({ ...spec, options });
      const { devices } = context.state;
      if (!devices.has(parent) && !devices.has(vlan?.of ?? '')) {
        const missing = vlan?.of ?? parent;
        throw new ShoalError(
          'invalid-argument',
          `parent interface ${missing} does not exist on this host: create it first`,
        );
      }
    }
    const network = defineNetwork(
      { ...spec, options },
      {
        id: context.id,
        nowMs: context.nowMs,
        networks: this.#networks,
        pools: this.#pools(),
        used: [...context.state.subnets, ...this.#reserved()],
        // Macvlan networks can have link-local subnets.
        reserved: this.#reserved().filter((range) => !range.startsWith('169.254.')),
      },
    );
    await this.#replace([...this.#networks, network]);
    return network;
  }

  remove({ id }: HostNetwork): Promise<void> {
    return this.#replace(this.#networks.filter((network) => network.id !== id));
  }

  /** The host's own setting takes precedence over the cluster's range. */
  #pools(): readonly PoolRange[] {
    const { pools } = this.#settings;
    const range = parseCidr(this.#ranges().bridges);
    if (pools !== DEFAULT_POOLS || range === undefined) return pools;
    return [{ base: formatCidr(range), size: Math.min(24, range.prefix + 8) }];
  }

  /** Returns the ranges for which the host has routes of its own. */
  #reserved(): string[] {
    const { tasks, internal, mesh, replication } = this.#ranges();
    return [tasks, internal, mesh, replication];
  }

  async #replace(networks: readonly HostNetwork[]): Promise<void> {
    await this.#store.save(networks.filter((network) => !isPredefined(network)));
    this.#networks = networks;
  }

  /**
   * Chooses the host's address on the default bridge. In order of preference, that is the address that running
   * containers use, the configured address, the bridge's current address, `previous`, or a free address.
   */
  #chooseDefault(state: HostState, previous = ''): void {
    const { bridgeAddress } = this.#settings;
    const pools = this.#pools();
    const bridge = [...state.bridges.values()].find(({ networkId }) => networkId === BRIDGE_ID);
    const found = bridge?.addresses.find((each) => !each.includes(':'));
    const isUsed = state.links.some(({ networkId }) => BRIDGE_ID.startsWith(networkId));
    const others = this.#networks.filter((network) => !isPredefined(network));
    const own = others.flatMap((network) => network.pools.map(({ subnet }) => subnet));
    const free = () => {
      const subnet = freeSubnet(pools, [...state.subnets, ...this.#reserved(), ...own]);
      if (subnet === undefined) throw subnetsExhaustedError();
      return withPrefixOf(firstAddress(subnet), subnet);
    };
    // An unused bridge follows the cluster's range, but not a change of the host's own pools.
    const range = this.#settings.pools === DEFAULT_POOLS ? this.#ranges().bridges : '';
    const kept = [found, previous].find((each) => each && (!range || subnetsOverlap(range, each)));
    const address = (isUsed && found) || bridgeAddress || kept || free();
    const mtu = defaultMtu(state, DEFAULT_BRIDGE, this.#settings.bridgeSubnet6 !== '');
    this.#networks = [...predefinedNetworks(address, this.#settings, mtu), ...others];
  }
}
