import { readdir } from 'node:fs/promises';
import type { Clock } from '../../../../shared/clock.ts';
import { ShoalError } from '../../../../shared/errors.ts';
import type { Log } from '../../../../shared/log.ts';
import { hostDnsServers } from '../../dns/io/host-resolvers.ts';
import type { Changes, StaleFlow } from '../../kernel/diff.ts';
import type { ManagedLinks } from '../../kernel/firewalls.ts';
import { allowInFirewalls, removeFromFirewalls } from '../../kernel/io/firewalls.ts';
import { type HostForwarding, isForwarding } from '../../kernel/io/forwarding.ts';
import { LinuxKernel, writeSetting } from '../../kernel/io/linux-kernel.ts';
import { run } from '../../kernel/io/run.ts';
import { oneLine } from '../../kernel/io/shells.ts';
import { BRIDGE_TABLE, NETNS_DIR } from '../../model/names.ts';
import type { BridgeKernel } from '../kernel.ts';
import type { HostState, LinkState } from '../links.ts';
import { BRIDGE_LINKS, CONTAINER_NAMESPACE_PREFIX, isOwnBridge } from '../names.ts';
import { parseHostState, parseLinks } from '../state.ts';

const DUMP_SCRIPT = [
  'ip -d -j link show',
  'ip -j addr show',
  'ip -j route show table all',
  'ip -6 -j route show table all',
  `nft -j list table inet ${BRIDGE_TABLE} 2>/dev/null || true`,
]
  .map((command) => `${command} || exit 1\n`)
  .join(`echo; echo %%\n`);

/** Implements `BridgeKernel` with iproute2 and nft, in this process's network namespace. */
export class LinuxBridgeKernel implements BridgeKernel {
  readonly #kernel: LinuxKernel;
  readonly #forwarding: HostForwarding;

  constructor(deps: { clock: Clock; log: Log; forwarding: HostForwarding }) {
    this.#forwarding = deps.forwarding;
    this.#kernel = new LinuxKernel(deps);
  }

  async prepare(): Promise<void> {
    await this.#kernel.prepareHost();
  }

  async read(): Promise<HostState> {
    await this.#kernel.forgetLinks();
    const { status, stdout, stderr } = await run('sh', [], DUMP_SCRIPT);
    const [links, addresses, routes, routes6, table] = stdout.split('\n%%\n');
    if (status !== 0 || table === undefined) {
      throw new ShoalError(
        'internal',
        `cannot list the network interfaces of this host: ${oneLine(stderr)}`,
      );
    }
    return parseHostState({
      links: links ?? '',
      addresses: addresses ?? '',
      routes: routes ?? '',
      routes6: routes6 ?? '',
      table,
      dnsServers: hostDnsServers(),
    });
  }

  run(lines: readonly string[]): Promise<void> {
    return this.#kernel.createLinks(lines);
  }

  async tune(bridges: readonly string[], ipv6: boolean): Promise<void> {
    await this.#kernel.tune(undefined, bridges);
    // Ignore router advertisements on the bridges. Otherwise, a container could announce itself as the host's IPv6
    // router.
    for (const bridge of bridges.filter(isOwnBridge)) {
      await writeSetting(`ipv6/conf/${bridge}/accept_ra`, '0');
    }
    if (ipv6) await this.#forwarding.enableIpv6();
  }

  undo(lines: readonly string[]): Promise<void> {
    return this.#kernel.apply(undefined, { ...NO_CHANGES, after: lines }, []);
  }

  async namespaces(): Promise<string[]> {
    const names = await readdir(NETNS_DIR).catch((error: NodeJS.ErrnoException) => {
      if (error.code !== 'ENOENT') throw error;
      return [];
    });
    return names.filter((name) => name.startsWith(CONTAINER_NAMESPACE_PREFIX));
  }

  removeNamespaces(names: readonly string[]): Promise<void> {
    return this.#kernel.removeNamespaces(names);
  }

  async readContainerLinks(namespace: string): Promise<readonly LinkState[]> {
    const { stdout } = await run('ip', ['-n', namespace, '-d', '-j', 'link', 'show']);
    return parseLinks(stdout);
  }

  async configureContainer(namespace: string, lines: readonly string[]): Promise<void> {
    const [problem] = await this.#kernel.configureContainers([{ namespace, lines }]);
    if (problem !== undefined) {
      throw new ShoalError('internal', `cannot configure container network interfaces: ${problem}`);
    }
  }

  async applyTable(transactions: readonly string[], stranded: readonly StaleFlow[]): Promise<void> {
    await this.#kernel.apply(undefined, NO_CHANGES, transactions);
    await this.#kernel.cutFlows(undefined, stranded);
  }

  async allowInFirewalls(bridges: readonly string[]): Promise<readonly string[]> {
    const links = linksOf([BRIDGE_LINKS, ...bridges.filter(isNamedByUser)]);
    const warnings = await allowInFirewalls(links);
    return (await isForwarding('ip')) ? warnings : [...warnings, 'IPv4 forwarding is disabled'];
  }

  async removeFromFirewalls(bridge: string): Promise<void> {
    if (isNamedByUser(bridge)) await removeFromFirewalls(linksOf([bridge]));
  }

  close(): Promise<void> {
    return this.#kernel.close();
  }
}

const isNamedByUser = (bridge: string) => !isOwnBridge(bridge);

function linksOf(patterns: readonly string[]): ManagedLinks {
  return { patterns, of: 'containers' };
}

const NO_CHANGES: Changes = {
  createLinks: new Map(),
  before: [],
  forwarding: [],
  table: { kind: 'none' },
  cut: [],
  after: [],
};
