import { readdir, readFile, statfs, unlink, writeFile } from 'node:fs/promises';
import { Limiter } from '../../../../shared/async/limiter.ts';
import type { Clock } from '../../../../shared/clock.ts';
import { messageOf, ShoalError } from '../../../../shared/errors.ts';
import type { Log } from '../../../../shared/log.ts';
import { isOutsideError, type OutsideError } from '../../../../shared/reasons/outside.ts';
import { type Families, IPV4, IPV6 } from '../../model/family.ts';
import {
  GATEWAY_LINK,
  HOST_LINK_PREFIX,
  HOST_NETNS,
  NETNS_DIR,
  NETWORK_NAMESPACE_PREFIX,
  TASK_NAMESPACE_PREFIX,
  VXLAN_LINK,
} from '../../model/names.ts';
import { type Changes, diff, isEmpty, type StaleFlow } from '../diff.ts';
import { OVERLAY_LINKS } from '../firewalls.ts';
import type { ContainerScript, Counters, Kernel, Namespace } from '../kernel.ts';
import { type Dump, parseCounters, parseHost, parseNetwork } from '../parse.ts';
import type { NamespaceState } from '../state.ts';
import { ruleCount, type TableShape } from '../tables.ts';
import { routingDigest, rulesetGeneration } from './change-detection.ts';
import { deleteUdpFlows } from './delete-udp-flows.ts';
import { allowInFirewalls, removeFromFirewalls } from './firewalls.ts';
import type { HostForwarding } from './forwarding.ts';
import { run } from './run.ts';
import { IpShell, type LineError, lineErrors, NftReader, NftShell, ScriptShell } from './shells.ts';

const NSFS_MAGIC = 0x6e736673;

type Shells = { ip: IpShell; ip6: IpShell; bridge: IpShell; nft: NftShell; reader: NftReader };

/** The values that a network's namespace has for as long as no other program changes it. */
type Baseline = {
  /** The ruleset generation, including Shoal's own transactions. Undefined if it could not be read. */
  generation: number | undefined;
  /** The routing digest at the last successful check. Undefined if Shoal has changed the routing since then. */
  digest?: string | undefined;
};

/** Implements `Kernel` with iproute2, nft and netlink. */
export class LinuxKernel implements Kernel {
  readonly #clock: Clock;
  readonly #log: Log;
  readonly #forwarding: HostForwarding;
  readonly #families: Families;
  readonly #shells = new Map<Namespace, Shells>();
  readonly #baselines = new Map<string, Baseline>();
  readonly #scripts: ScriptShell;
  /** Two concurrent changes of a firewall could insert the same rule twice. */
  readonly #firewallChanges = new Limiter(1);

  constructor(deps: { clock: Clock; log: Log; forwarding: HostForwarding; families?: Families }) {
    this.#families = deps.families ?? [IPV4, IPV6];
    this.#forwarding = deps.forwarding;
    this.#clock = deps.clock;
    this.#log = deps.log;
    this.#scripts = new ScriptShell(deps.clock);
  }

  async prepareHost(): Promise<void> {
    await this.#forwarding.prepare();
  }

  allowInFirewalls(links = OVERLAY_LINKS): Promise<readonly string[]> {
    return this.#firewallChanges.run(() => allowInFirewalls(links));
  }

  async hasAddress(address: string): Promise<boolean> {
    const { status, stdout, stderr } = await run('ip', ['-o', 'addr', 'show', 'to', address]);
    if (status === 0) return stdout.trim() !== '';
    throw new ShoalError('internal', `cannot list the addresses of the host: ${stderr.trim()}`);
  }

  async namespaces(): Promise<string[]> {
    // The directory does not exist until the first namespace does. Other errors must not look like an empty list, or
    // all namespaces would be recreated.
    const names = await readdir(NETNS_DIR).catch((error) => {
      ignoreMissing(error);
      return [];
    });
    return names.filter(
      (name) => name.startsWith(NETWORK_NAMESPACE_PREFIX) || name.startsWith(TASK_NAMESPACE_PREFIX),
    );
  }

  isNamespace(name: string): Promise<boolean> {
    return isNamespace(name);
  }

  async createNamespaces(names: readonly string[]): Promise<void> {
    // A tool that is still running in an old namespace of the same name would keep operating on that one.
    await Promise.all(names.map((name) => this.#closeShells(name)));
    for (const name of names) this.#baselines.delete(name);
    const lines = names.map((name) => `netns add ${name}`);
    check(lines, await this.#shellsOf(undefined).ip.run(lines), 'file-exists');
  }

  async removeNamespaces(names: readonly string[]): Promise<void> {
    await Promise.all(names.map((name) => this.#closeShells(name)));
    for (const name of names) this.#baselines.delete(name);
    const lines = names.map((name) => `netns del ${name}`);
    const errors = await this.#shellsOf(undefined).ip.run(lines);
    // A crash can leave a stale name that is not a mount point. Only its file needs to be removed.
    for (const { index } of errors)
      await unlink(`${NETNS_DIR}/${names[index]}`).catch(ignoreMissing);
  }

  async tune(namespace: Namespace, links: readonly string[], ipv6 = false): Promise<void> {
    if (namespace === undefined) {
      for (const link of links) {
        // Allow published ports on 127.0.0.1. The rules in tables.ts restrict this.
        await writeSetting(`ipv4/conf/${link}/route_localnet`, '1');
        if (ipv6) await writeSetting(`ipv6/conf/${link}/disable_ipv6`, '0');
      }
      if (ipv6 && (await this.#forwarding.enableIpv6())) await this.allowInFirewalls();
      return;
    }
    const outcome = await run(
      'nsenter',
      [`--net=${NETNS_DIR}/${namespace}`, 'sh'],
      `${NETWORK_SETTINGS}${ipv6 ? WITH_IPV6 : WITHOUT_IPV6}`,
    );
    if (outcome.status !== 0) {
      throw new ShoalError('internal', `cannot set up namespace ${namespace}: ${outcome.stderr}`);
    }
  }

  async dump(
    namespace: Namespace,
    table: TableShape,
    table6?: TableShape,
  ): Promise<NamespaceState> {
    if (namespace !== undefined) this.#resetBaseline(namespace);
    const dump = await readNamespace(namespace, table6 !== undefined, { table, table6 });
    return namespace === undefined
      ? parseHost(dump, ruleCount(table), this.#families)
      : parseNetwork(dump, ruleCount(table));
  }

  async matches(namespace: string, applied: NamespaceState): Promise<boolean> {
    const path = `${NETNS_DIR}/${namespace}`;
    const baseline = this.#baselines.get(namespace);
    try {
      if (baseline === undefined || baseline.generation !== rulesetGeneration(path)) return false;
      if (baseline.digest !== undefined && baseline.digest === (await routingDigest(path)))
        return true;
      const ipv6 = applied.table6 !== undefined;
      await this.tune(namespace, [], ipv6);
      // Compute the digest before the listing, so that the next check detects a change that the listing misses.
      const digest = await routingDigest(path);
      const routing = parseNetwork(await readNamespace(namespace, ipv6), 0);
      const wanted = { ...applied, table: undefined, table6: undefined };
      if (!isEmpty(diff(routing, wanted, VXLAN_LINK))) return false;
      baseline.digest = digest;
      return true;
    } catch (error) {
      this.#log.debug('cannot check a network namespace for changes', {
        namespace,
        error: messageOf(error),
      });
      return false;
    }
  }

  async counters(
    namespace: Namespace,
    table: string,
    sets: readonly string[],
  ): Promise<ReadonlyMap<string, Counters>> {
    const answers = await this.#shellsOf(namespace).reader.sets(table, sets);
    return new Map(sets.map((name, index) => [name, parseCounters(answers[index] ?? '')]));
  }

  async createLinks(lines: readonly string[], namespace?: Namespace): Promise<void> {
    // Do not tolerate "File exists". An existing link of the same name belongs to a namespace that is being destroyed,
    // so a retry will succeed.
    check(lines, await this.#shellsOf(namespace).ip.run(lines));
    // The namespace may be recreated under the same name, and a running tool would keep operating on the old one.
    if (namespace !== undefined) await this.#closeShells(namespace);
  }

  async removeLinks(namespace: Namespace, names: readonly string[]): Promise<void> {
    const lines = names.map((name) => `link del ${name}`);
    const { ip } = this.#shellsOf(namespace);
    check(lines, await ip.run(lines), 'network-object-missing');
    // `ip` caches the index of each link name, and the next link with one of these names gets another index.
    if (names.length > 0) await ip.close();
  }

  async configureContainers(
    containers: readonly ContainerScript[],
  ): Promise<(string | undefined)[]> {
    if (containers.length === 0) return [];
    const script = containers
      .map(
        ({ namespace, lines }, index) =>
          `ip -n ${namespace} -force -batch - <<'END'\n${lines.join('\n')}\nEND\necho "%% ${index}" >&2\n`,
      )
      .join('');
    const answers = (await this.#scripts.run(script)).split(/^%% \d+\n/m);
    return containers.map(({ lines }, index) => {
      const answer = answers[index];
      if (answer === undefined) return 'the shell exited before completing the commands';
      const errors = lineErrors(answer, lines.length, 0);
      // If there is output but no command failed, the namespace could not be entered.
      if (errors.length === 0) return answer.trim() === '' ? undefined : answer.trim();
      const real = errors.filter(
        ({ index: at, message }) =>
          !isOutsideError('file-exists', message) && !hasNoIpv6(lines[at] ?? '', message),
      );
      return real.length === 0
        ? undefined
        : real.map(({ index: at, message }) => `${lines[at]}: ${message}`).join('; ');
    });
  }

  async apply(
    namespace: Namespace,
    changes: Changes,
    transactions: readonly string[],
  ): Promise<void> {
    const { bridge, nft } = this.#shellsOf(namespace);
    if (namespace !== undefined) this.#expect(namespace, changes, transactions.length);
    await this.#runIp(namespace, changes.before, 'file-exists');
    check(changes.forwarding, await bridge.run(changes.forwarding), 'no-such-file');
    for (const transaction of transactions) await nft.apply(transaction);
    await this.#runIp(namespace, changes.after, 'network-object-missing');
  }

  /** Records Shoal's own changes, so that `matches` can distinguish them from those of other programs. */
  #expect(namespace: string, { before, forwarding, after }: Changes, transactions: number): void {
    const baseline = this.#baselines.get(namespace) ?? this.#resetBaseline(namespace);
    if (baseline.generation !== undefined) baseline.generation += transactions;
    if (before.length + forwarding.length + after.length > 0) baseline.digest = undefined;
  }

  #resetBaseline(namespace: string): Baseline {
    const baseline: Baseline = { generation: undefined };
    this.#baselines.set(namespace, baseline);
    try {
      baseline.generation = rulesetGeneration(`${NETNS_DIR}/${namespace}`);
    } catch (error) {
      this.#log.debug('cannot read the nftables generation', {
        namespace,
        error: messageOf(error),
      });
    }
    return baseline;
  }

  /** Runs `ip -batch` commands. Commands with the `-6` prefix go to a separate `ip -6` process. */
  async #runIp(
    namespace: Namespace,
    lines: readonly string[],
    tolerated: OutsideError,
  ): Promise<void> {
    const { ip, ip6 } = this.#shellsOf(namespace);
    const { rulePrefix } = IPV6;
    const isIpv6 = (line: string) => line.startsWith(rulePrefix);
    const plain = lines.filter((line) => !isIpv6(line));
    check(plain, await ip.run(plain), tolerated);
    const others = lines.filter(isIpv6).map((line) => line.slice(rulePrefix.length));
    check(others, await ip6.run(others), tolerated);
  }

  /** Restarts `ip`, which caches the index of each link name even after another process has recreated the link. */
  async forgetLinks(): Promise<void> {
    await this.#shells.get(undefined)?.ip.close();
  }

  async removeHost(table: string): Promise<void> {
    for (const { ip } of [IPV4, IPV6]) {
      await run('nft', ['-f', '-'], `table ${ip} ${table}\ndelete table ${ip} ${table}\n`);
    }
    const { stdout } = await run('ip', ['-j', 'link', 'show']);
    const links = (JSON.parse(stdout || '[]') as { ifname: string }[])
      .map(({ ifname }) => ifname)
      .filter((name) => name.startsWith(HOST_LINK_PREFIX));
    const { ip } = this.#shellsOf(undefined);
    const lines = [
      ...links.map((name) => `link del ${name}`),
      ...this.#families.map(({ hostInner, bits }) => `addr del ${hostInner}/${bits} dev lo`),
    ];
    check(lines, await ip.run(lines), 'network-object-missing');
    await removeFromFirewalls(OVERLAY_LINKS);
  }

  async close(): Promise<void> {
    await Promise.all([
      this.#scripts.close(),
      ...[...this.#shells.keys()].map((namespace) => this.#closeShells(namespace)),
    ]);
  }

  async cutFlows(namespace: Namespace, flows: readonly StaleFlow[]): Promise<void> {
    const path = namespace === undefined ? HOST_NETNS : `${NETNS_DIR}/${namespace}`;
    await deleteUdpFlows(path, flows).catch((error: unknown) =>
      this.#log.warn(
        'failed to delete conntrack entries: UDP clients keep sending to a removed backend until they are idle for 2 minutes',
        { error: messageOf(error) },
      ),
    );
  }

  #shellsOf(namespace: Namespace): Shells {
    const known = this.#shells.get(namespace);
    if (known !== undefined) return known;
    const shells: Shells = {
      ip: new IpShell(this.#clock, namespace, 'ip'),
      ip6: new IpShell(this.#clock, namespace, 'ip', ['-6']),
      bridge: new IpShell(this.#clock, namespace, 'bridge'),
      nft: new NftShell(this.#clock, namespace),
      reader: new NftReader(this.#clock, namespace),
    };
    this.#shells.set(namespace, shells);
    return shells;
  }

  async #closeShells(namespace: Namespace): Promise<void> {
    const shells = this.#shells.get(namespace);
    if (shells === undefined) return;
    this.#shells.delete(namespace);
    await Promise.all(Object.values(shells).map((shell) => shell.close()));
  }
}

/** Returns false for a stale name without a namespace. Throws if the name does not exist. */
export async function isNamespace(name: string): Promise<boolean> {
  return (await statfs(`${NETNS_DIR}/${name}`)).type === NSFS_MAGIC;
}

/**
 * Script that configures a network's namespace. Container links are created later and inherit strict reverse path
 * filtering, which prevents address spoofing. The other links must not have it, because traffic on the ingress network
 * does not follow the route to the client. The probes of other hosts need answers to ARP requests on any link.
 */
const NETWORK_SETTINGS = `set -e
ip link set lo up
cd /proc/sys/net
echo 1 > ipv4/ip_forward
echo 0 > ipv4/conf/all/rp_filter
echo 1 > ipv4/conf/default/rp_filter
echo 0 > ipv4/conf/all/src_valid_mark
echo 0 > ipv4/conf/default/src_valid_mark
echo 0 > ipv4/conf/all/send_redirects
echo 0 > ipv4/conf/default/send_redirects
echo 0 > ipv4/conf/all/arp_ignore
echo 0 > ipv4/conf/default/arp_ignore
for link in ${VXLAN_LINK} ${GATEWAY_LINK}; do
  [ -e ipv4/conf/$link ] || continue
  for name in rp_filter send_redirects arp_ignore; do echo 0 > ipv4/conf/$link/$name; done
done
`;

const WITHOUT_IPV6 =
  '[ ! -e ipv6 ] || { echo 1 > ipv6/conf/all/disable_ipv6; echo 1 > ipv6/conf/default/disable_ipv6; }\n';

/** Enables IPv6 without autoconfiguration, because all addresses and neighbors are static. */
const WITH_IPV6 = `cd ipv6/conf
for link in default ${VXLAN_LINK} ${GATEWAY_LINK}; do
  [ ! -e $link ] || { echo 1 > $link/addr_gen_mode; echo 0 > $link/accept_ra; echo 0 > $link/accept_dad; }
done
echo 0 > all/disable_ipv6
echo 1 > all/forwarding
`;

/** Lists the links and the routing state of a namespace, and also its nftables tables if their `shapes` are given. */
async function readNamespace(
  namespace: Namespace,
  ipv6: boolean,
  shapes?: Readonly<{ table: TableShape; table6: TableShape | undefined }>,
): Promise<Dump> {
  const script = dumpScript(shapes?.table.name, ipv6);
  const outcome =
    namespace === undefined
      ? await run('sh', [], script)
      : await run('nsenter', [`--net=${NETNS_DIR}/${namespace}`, 'sh'], script);
  const parts = outcome.stdout.split('\n%%\n');
  const [links = '', addresses = '', routes = '', neighbours = '', rules = ''] = parts;
  const [forwarding = '', table, routes6 = '', rules6 = '', text6 = ''] = parts.slice(5);
  if (outcome.status !== 0 || table === undefined) {
    throw new ShoalError(
      'internal',
      `cannot read namespace ${namespace ?? 'of the host'}: ${outcome.stderr.trim()}`,
    );
  }
  const dump = { links, addresses, routes, neighbours, rules, forwarding, table };
  if (!ipv6) return dump;
  const count = shapes?.table6 === undefined ? 0 : ruleCount(shapes.table6);
  return { ...dump, ipv6: { routes: routes6, rules: rules6, table: text6, ruleCount: count } };
}

function dumpScript(table: string | undefined, ipv6: boolean): string {
  const listTable = (family: string) =>
    table === undefined ? 'true' : `nft -j list table ${family} ${table} 2>/dev/null || true`;
  return [
    'ip -d -j link show',
    'ip -j addr show',
    'ip -4 -j route show table all',
    'ip -j neigh show nud permanent',
    'ip -4 -j rule show',
    'bridge -j fdb show',
    listTable('ip'),
    ...(ipv6
      ? [
          'ip -6 -j route show table all 2>/dev/null || true',
          'ip -6 -j rule show 2>/dev/null || true',
          listTable('ip6'),
        ]
      : []),
  ]
    .map((command) => `${command} || exit 1\n`)
    .join(`echo; echo %%\n`);
}

/**
 * Reports whether `addrgenmode none` failed harmlessly because the link has no IPv6, due to the host or an MTU below
 * 1280.
 */
function hasNoIpv6(line: string, message: string): boolean {
  return line.endsWith('addrgenmode none') && isOutsideError('no-address-family', message);
}

/** Throws for the first failed `ip -batch` command whose error is not the `tolerated` one. */
function check(
  lines: readonly string[],
  errors: readonly LineError[],
  tolerated?: OutsideError,
): void {
  const real = errors.filter(({ message }) => !(tolerated && isOutsideError(tolerated, message)));
  const [first] = real;
  if (first === undefined) return;
  throw new ShoalError(
    'internal',
    `"${lines[first.index]}" failed: ${first.message}${real.length > 1 ? ` (and ${real.length - 1} more)` : ''}`,
  );
}

/** Writes a sysctl under /proc/sys/net. Does nothing if the file does not exist. */
export async function writeSetting(name: string, value: string): Promise<void> {
  const path = `/proc/sys/net/${name}`;
  const now = await readFile(path, 'utf8').catch(() => undefined);
  // The sysctl file of a network interface is missing if that interface has been deleted.
  if (now === undefined || now.trim() === value) return;
  await writeFile(path, value);
}

function ignoreMissing(error: NodeJS.ErrnoException): void {
  if (error.code !== 'ENOENT') throw error;
}
