import {
  type AddressRanges,
  DEFAULT_RANGES,
} from '../../../../shared/model/network/address-ranges.ts';
import { LinuxConnectionTable } from '../../connections/io/connection-table.ts';
import { ConnectionSweeper } from '../../connections/sweeper.ts';
import { Directory, type DnsAnswer, type LocalNames, type OnPeer } from '../../dns/directory.ts';
import { DnsResolvers, type DnsResolversOptions } from '../../dns/io/dns-resolvers.ts';
import { hostRoutes } from '../../host-routes/io/host-routes.ts';
import type { HostForwarding } from '../../kernel/io/forwarding.ts';
import { SocketPortReserver } from '../../kernel/io/host-ports.ts';
import { LinuxKernel } from '../../kernel/io/linux-kernel.ts';
import { hasIpv6, hasLink } from '../../kernel/io/network-features.ts';
import type { RuleChanges } from '../../kernel/rule-changes.ts';
import type { PeerListener } from '../../mesh/table.ts';
import { familiesIn } from '../../model/family.ts';
import {
  MESH_LINK,
  NETNS_DIR,
  networkNamespace,
  PROXY_TASK_ID,
  taskNamespace,
} from '../../model/names.ts';
import type { LocalTask, NetworkView, TaskNetworking, ViewUpdate } from '../../model/types.ts';
import { taskWithoutIpv6, withoutIpv6 } from '../../model/without-ipv6.ts';
import { LinuxProbeLinks } from '../../paths/io/probe-links.ts';
import { Responder, type ResponderCommand } from '../../paths/io/responder.ts';
import { PathProber } from '../../paths/prober.ts';
import { BacklogReporter } from '../../proxy/backlog/io/reporter.ts';
import { NetworkController } from '../data-plane.ts';
import { WireGuard } from './wireguard.ts';

export type LinuxDataPlaneOptions = DnsResolversOptions &
  Readonly<{
    nodeId: string;
    /** This host's underlay address as the cluster knows it, which is the source of the host's VXLAN packets. */
    hostAddress: string;
    forwarding: HostForwarding;
    /** Port reservations, shared with everything else that publishes ports on this host. */
    ports?: SocketPortReserver | undefined;
    /** Firewall change notifications. Without them, changes are only detected by the check that runs once a minute. */
    rules?: RuleChanges | undefined;
    /** The listener for other nodes, which the mesh must admit. */
    peerListener?: PeerListener | undefined;
    localNames?: LocalNames | undefined;
    onPeer?: OnPeer | undefined;
    ranges?: AddressRanges | undefined;
    /** Without it, only this host's kernel answers the probes of other hosts. */
    responder?: ResponderCommand | undefined;
    /** Returns the ports of the HTTP proxy. */
    proxyPorts?: (() => readonly number[]) | undefined;
  }>;

/**
 * The data plane on Linux. The process must run as root in the host's network and mount namespaces. It requires
 * iproute2, nftables and util-linux, and uses conntrack if it is installed.
 */
export class LinuxDataPlane extends NetworkController {
  /** The WireGuard setup. The managers distribute its public key. */
  readonly encryption: WireGuard;
  /** Finds the hosts that this one cannot reach. The caller removes their endpoints from the view. */
  readonly paths: PathProber;
  readonly #sweeper: ConnectionSweeper;
  readonly #responder: Responder | undefined;
  readonly #backlogs: BacklogReporter;
  readonly #dns: DnsResolvers;
  readonly #directory: Directory;
  readonly #hasIpv6 = hasIpv6();
  readonly #unlisten: (() => void) | undefined;

  constructor(options: LinuxDataPlaneOptions) {
    const { nodeId, hostAddress, clock, log, ports = new SocketPortReserver() } = options;
    const directory = new Directory(options.localNames, options.onPeer);
    const dns = new DnsResolvers(directory, options);
    const encryption = new WireGuard({ clock, log });
    const { ranges = DEFAULT_RANGES } = options;
    const families = familiesIn(ranges);
    const { networkInner } = families[0];
    const { proxyPorts = () => [], responder: command } = options;
    const links = new LinuxProbeLinks(NETNS_DIR, log);
    const paths = new PathProber({ nodeId, networkInner, links, clock, log });
    const responder = command && new Responder({ command, clock, log });
    const backlogs = new BacklogReporter({ ...families[0], clock, log });
    const sweeper = new ConnectionSweeper({
      table: new LinuxConnectionTable({ netnsDir: NETNS_DIR, families, proxyPorts }),
      requestRun: () => this.reconcileSoon(),
      clock,
      log,
    });
    super({
      nodeId,
      hostAddress,
      encryption,
      mesh: {
        hasDevice: () => hasLink(MESH_LINK),
        open: async (hooks) => {
          const { openMesh } = await import('../../mesh/io/linux-mesh.ts');
          return openMesh(
            { listener: options.peerListener, subnet: ranges.mesh, overlay: paths, clock, log },
            hooks,
          );
        },
      },
      kernel: new LinuxKernel({ forwarding: options.forwarding, families, clock, log }),
      ports,
      clock,
      log,
      egressPool: ranges.tasks,
      families,
      hostRoutes,
      hostNamespace: String(process.pid),
      netnsDir: NETNS_DIR,
      beforeApply: (view, diff, tasks) => sweeper.run(view, diff, paths.silent, tasks),
      afterApply: (view, diff, own) => {
        paths.follow(view, diff, own.hostAddress);
        if (!own.isApplied) return;
        const ingress = view.slices.values().find(({ isIngress }) => isIngress);
        const path = ingress && `${NETNS_DIR}/${networkNamespace(ingress.network.id)}`;
        if (own.hasTasks || responder?.netnsPath !== undefined) responder?.setNamespace(path);
        backlogs.setNamespace(own.hasTasks ? path : undefined);
      },
      onNames: async (view, tasks, diff) => {
        directory.update(view, tasks, diff);
        // The kernel binds the data path port only while this host uses an overlay network.
        const dataPath = `udp ${view.dataPathPort}`;
        const published = view.publishedPorts;
        ports.reserve({ has: (key) => key === dataPath || published.has(key) });
        await dns.retry();
      },
    });
    this.paths = paths;
    this.#sweeper = sweeper;
    this.#responder = responder;
    this.#backlogs = backlogs;
    paths.onChange(() => this.reconcileSoon());
    this.#dns = dns;
    this.encryption = encryption;
    this.#directory = directory;
    this.#unlisten = options.rules?.listen((change) => this.rulesChanged(change));
  }

  /** Whether a process beside this host's containers answers the probes of other hosts. */
  get hasResponder(): boolean {
    return this.#responder?.isRunning ?? false;
  }

  /** Resolves a name as the task would. */
  lookup(taskId: string, question: Readonly<{ name: string; type: string }>): DnsAnswer {
    return this.#directory.lookup(taskId, question);
  }

  override setView(view: NetworkView): void {
    super.setView(this.#hasIpv6 ? view : withoutIpv6(view));
  }

  override updateView(update: ViewUpdate): void {
    super.updateView(this.#hasIpv6 ? update : withoutIpv6(update));
  }

  override get warnings(): readonly string[] {
    return [...super.warnings, ...this.#dns.warnings];
  }

  override async attach(task: LocalTask, signal: AbortSignal): Promise<TaskNetworking> {
    const { taskId, guest } = task;
    const networking = await super.attach(this.#hasIpv6 ? task : taskWithoutIpv6(task), signal);
    // The bridge module runs the DNS server of a standalone container. The HTTP proxy needs none.
    if (guest !== undefined || taskId === PROXY_TASK_ID) return networking;
    try {
      await this.#dns.start(taskId, taskNamespace(taskId));
    } catch (error) {
      await this.detach(taskId);
      throw error;
    }
    return networking;
  }

  override async detach(taskId: string): Promise<void> {
    await super.detach(taskId);
    this.#dns.stop(taskId);
  }

  override expect(tasks: readonly LocalTask[]): void {
    super.expect(this.#hasIpv6 ? tasks : tasks.map(taskWithoutIpv6));
  }

  override async adopt(tasks: readonly LocalTask[]): Promise<void> {
    await super.adopt(tasks);
    const own = tasks.filter(({ guest }) => guest === undefined);
    await Promise.all(own.map(({ taskId }) => this.#dns.adopt(taskId, taskNamespace(taskId))));
    this.#dns.finishAdoption();
  }

  override async removeAll(): Promise<void> {
    this.#stopAnswering();
    await super.removeAll();
    this.#dns.stopAll();
    await this.#stopWatching();
  }

  override async close(): Promise<void> {
    this.#unlisten?.();
    this.encryption.close();
    await super.close();
    this.#dns.close();
    await this.#stopWatching();
  }

  #stopAnswering(): void {
    this.#responder?.setNamespace(undefined);
    this.#backlogs.setNamespace(undefined);
  }

  async #stopWatching(): Promise<void> {
    this.#stopAnswering();
    this.paths.close();
    await this.#sweeper.close();
  }
}
