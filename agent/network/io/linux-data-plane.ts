import type { Clock } from '../../../shared/clock.ts';
import { messageOf } from '../../../shared/errors.ts';
import type { Log } from '../../../shared/log.ts';
import type { Random } from '../../../shared/random.ts';
import { NetworkController } from '../data-plane.ts';
import { type Answer, Directory, type LocalNames } from '../dns/directory.ts';
import { CONTAINER_NAMESERVER, EGRESS_POOL, HOST_INNER_ADDRESS } from '../names.ts';
import type { RuleChanges } from '../rule-changes.ts';
import type { LocalTask, NetworkView, Wiring } from '../types.ts';
import { publishedEverywhere, taskWithoutIpv6, withoutIpv6 } from '../view.ts';
import { DnsForwarder } from './dns-forwarder.ts';
import { DnsServer } from './dns-server.ts';
import type { HostForwarding } from './forwarding.ts';
import { SocketPortHolder } from './host-ports.ts';
import { LinuxKernel } from './linux-kernel.ts';
import { hasIpv6 } from './network-features.ts';
import { WireGuard } from './wireguard.ts';

/** On HOST_INNER_ADDRESS. Not 53: a name server of the host may have that port on all addresses. */
const DNS_PORT = 5399;

export type LinuxDataPlaneOptions = Readonly<{
  nodeId: string;
  /** Underlay address that this host's VXLAN packets come from: the one in the cluster's view. */
  hostAddress: string;
  clock: Clock;
  random: Random;
  log: Log;
  forwarding: HostForwarding;
  /** Shared with all else on this host that publishes ports. */
  ports?: SocketPortHolder | undefined;
  /** Without it, changes that other programs make to packet filters are found once a minute. */
  rules?: RuleChanges | undefined;
  localNames?: LocalNames | undefined;
  /** Name servers for names that are not ours; those in /etc/resolv.conf when absent. */
  dnsForwarders?: readonly string[] | undefined;
  /** For tests: the forwarders' port. */
  dnsForwarderPort?: number | undefined;
  /** Subnet of containers without networks; private to the host, so hosts may share one. */
  egressPool?: string | undefined;
}>;

/**
 * The data plane on Linux. The process must run in the host's own network and mount namespaces, as root, with
 * iproute2, nftables and util-linux installed (conntrack is used when it is there).
 */
export class LinuxDataPlane extends NetworkController {
  /** Its public key is for the managers to tell. */
  readonly encryption: WireGuard;
  readonly #dns: DnsServer;
  readonly #directory: Directory;
  readonly #hasIpv6 = hasIpv6();
  readonly #unlisten: (() => void) | undefined;

  constructor(options: LinuxDataPlaneOptions) {
    const { nodeId, hostAddress, clock, random, log, ports = new SocketPortHolder() } = options;
    const directory = new Directory(options.localNames);
    const forwarder = new DnsForwarder({
      clock,
      servers: options.dnsForwarders,
      own: [HOST_INNER_ADDRESS, CONTAINER_NAMESERVER],
      port: options.dnsForwarderPort,
    });
    const dns = new DnsServer({
      address: HOST_INNER_ADDRESS,
      port: DNS_PORT,
      directory,
      forwarder,
      random,
      log,
    });
    const encryption = new WireGuard({ clock, log });
    super({
      nodeId,
      hostAddress,
      encryption,
      kernel: new LinuxKernel({ forwarding: options.forwarding, clock, log }),
      ports,
      clock,
      log,
      dnsPort: DNS_PORT,
      egressPool: options.egressPool ?? EGRESS_POOL,
      hostNamespace: String(process.pid),
      netnsDir: '/run/netns',
      onNames: async (view, tasks) => {
        directory.update(view, tasks);
        ports.reserve(publishedEverywhere(view));
        try {
          // Here and not at first: the address it binds is made by the first round.
          if (tasks.length > 0) await dns.start();
        } catch (error) {
          log.error('containers have no name server', { error: messageOf(error) });
        }
      },
    });
    this.#dns = dns;
    this.encryption = encryption;
    this.#directory = directory;
    this.#unlisten = options.rules?.listen((change) => this.rulesChanged(change));
  }

  /** What a container with this address would be told, whoever asks for it. */
  lookup(address: string, question: Readonly<{ name: string; type: string }>): Answer {
    return this.#directory.lookup(address, question);
  }

  override setView(view: NetworkView): void {
    super.setView(this.#hasIpv6 ? view : withoutIpv6(view));
  }

  override attach(task: LocalTask, signal: AbortSignal): Promise<Wiring> {
    return super.attach(this.#hasIpv6 ? task : taskWithoutIpv6(task), signal);
  }

  override expect(tasks: readonly LocalTask[]): void {
    super.expect(this.#hasIpv6 ? tasks : tasks.map(taskWithoutIpv6));
  }

  override async removeAll(): Promise<void> {
    await this.#dns.close();
    await super.removeAll();
  }

  override async close(): Promise<void> {
    this.#unlisten?.();
    this.encryption.close();
    await super.close();
    await this.#dns.close();
  }
}
