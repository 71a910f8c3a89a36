import { ShoalError } from '../../../shared/errors.ts';
import { subnetsOverlap } from '../../../shared/model/network/cidr.ts';
import { EGRESS_POOL } from '../model/names.ts';
import { firstAddress, freeSubnet, withPrefixOf } from './addresses.ts';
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
  #networks: readonly HostNetwork[] = predefinedNetworks('');

  constructor(store: DefinitionStore, settings: NetworkSettings) {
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
        pools: this.#settings.pools,
        used: [...context.state.subnets, EGRESS_POOL],
        reserved: [EGRESS_POOL],
      },
    );
    await this.#replace([...this.#networks, network]);
    return network;
  }

  remove({ id }: HostNetwork): Promise<void> {
    return this.#replace(this.#networks.filter((network) => network.id !== id));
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
    const { bridgeAddress, pools } = this.#settings;
    const bridge = [...state.bridges.values()].find(({ networkId }) => networkId === BRIDGE_ID);
    const found = bridge?.addresses.find((each) => !each.includes(':'));
    const isUsed = state.links.some(({ networkId }) => BRIDGE_ID.startsWith(networkId));
    const others = this.#networks.filter((network) => !isPredefined(network));
    const own = others.flatMap((network) => network.pools.map(({ subnet }) => subnet));
    const free = () => {
      const subnet = freeSubnet(pools, [...state.subnets, EGRESS_POOL, ...own]);
      if (subnet === undefined) throw subnetsExhaustedError();
      return withPrefixOf(firstAddress(subnet), subnet);
    };
    const address = (isUsed && found) || bridgeAddress || found || previous || free();
    const mtu = defaultMtu(state, DEFAULT_BRIDGE, this.#settings.bridgeSubnet6 !== '');
    this.#networks = [...predefinedNetworks(address, this.#settings, mtu), ...others];
  }
}
