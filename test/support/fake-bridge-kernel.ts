import { HostNetworkController } from '../../agent/network/bridge/host-networks.ts';
import type { BridgeKernel } from '../../agent/network/bridge/kernel.ts';
import type { HostState } from '../../agent/network/bridge/links.ts';
import type { NetworkChange } from '../../agent/network/bridge/types.ts';
import { systemClock, systemRandom } from '../../shared/io/system.ts';
import { silentLog } from '../../shared/log.ts';

/** A fake kernel that records every command and reports only the state that the test sets. */
export class FakeBridgeKernel implements BridgeKernel {
  state: HostState = {
    bridges: new Map(),
    links: [],
    vlans: new Map(),
    devices: new Set(['eth0']),
    subnets: [],
    mtu: 1500,
    table: undefined,
  };
  readonly commands: string[] = [];

  prepare = () => Promise.resolve();
  read = () => Promise.resolve(this.state);
  run = (lines: readonly string[]) => this.#take(lines);
  tune = () => Promise.resolve();
  undo = (lines: readonly string[]) => this.#take(lines);
  namespaces = () => Promise.resolve([]);
  removeNamespaces = (names: readonly string[]) =>
    this.#take(names.map((name) => `netns del ${name}`));
  readContainerLinks = () => Promise.resolve([]);
  configureContainer = (_: string, lines: readonly string[]) => this.#take(lines);
  applyTable = (transactions: readonly string[]) => this.#take(transactions);
  allowInFirewalls = () => Promise.resolve([]);
  removeFromFirewalls = () => Promise.resolve();
  close = () => Promise.resolve();

  async #take(lines: readonly string[]): Promise<void> {
    this.commands.push(...lines);
  }
}

/** Returns a host network controller that uses a fake kernel. */
export function fakeHostNetworks(
  onChange: (change: NetworkChange) => void = () => undefined,
): HostNetworkController {
  return new HostNetworkController({
    kernel: new FakeBridgeKernel(),
    ports: {
      hold: async (_, port) => ({ port: port || 32_768, release: () => Promise.resolve() }),
    },
    store: { load: () => Promise.resolve([]), save: () => Promise.resolve() },
    clock: systemClock,
    random: systemRandom,
    log: silentLog,
    onNames: () => Promise.resolve(),
    onChange,
  });
}
