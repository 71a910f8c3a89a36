import type { Clock } from '../../../../shared/clock.ts';
import { messageOf } from '../../../../shared/errors.ts';
import type { Log } from '../../../../shared/log.ts';
import type { Random } from '../../../../shared/random.ts';
import { DnsForwarder } from '../../io/dns-forwarder.ts';
import { DnsServer } from '../../io/dns-server.ts';
import type { HostForwarding } from '../../io/forwarding.ts';
import { SocketPortHolder } from '../../io/host-ports.ts';
import { CONTAINER_NAMESERVER } from '../../names.ts';
import type { RuleChanges } from '../../rule-changes.ts';
import { ContainerNames } from '../container-names.ts';
import type { NetworkSettings } from '../definitions.ts';
import { HostNetworkController } from '../host-networks.ts';
import { NAMESERVER_ADDRESS, NAMESERVER_PORT } from '../names.ts';
import type { NetworkChange } from '../types.ts';
import { definitionFile } from './definition-file.ts';
import { LinuxBridgeKernel } from './linux-bridge-kernel.ts';

export type LinuxHostNetworksOptions = Readonly<{
  clock: Clock;
  random: Random;
  log: Log;
  onChange: (change: NetworkChange) => void;
  forwarding: HostForwarding;
  /** Shared with all else on this host that publishes ports. */
  ports?: SocketPortHolder | undefined;
  /** Without it, changes that other programs make to packet filters are found once a minute. */
  rules?: RuleChanges | undefined;
  settings?: NetworkSettings | undefined;
  /** For the networks that users make. */
  definitionFile: string;
  /** Receives the names of the containers. The data plane reads it too. */
  names?: ContainerNames | undefined;
  /** Name servers for names that are not containers'; those in /etc/resolv.conf when absent. */
  dnsForwarders?: readonly string[] | undefined;
  /** For tests: the forwarders' port. */
  dnsForwarderPort?: number | undefined;
}>;

/**
 * The networks of this host on Linux. The process must run in the host's own network and mount namespaces, as root, with
 * iproute2, nftables and util-linux installed.
 */
export class LinuxHostNetworks extends HostNetworkController {
  readonly #dns: DnsServer;
  readonly #unlisten: (() => void) | undefined;

  constructor(options: LinuxHostNetworksOptions) {
    const { clock, random, log, names = new ContainerNames() } = options;
    const dns = new DnsServer({
      address: NAMESERVER_ADDRESS,
      port: NAMESERVER_PORT,
      directory: names,
      forwarder: new DnsForwarder({
        clock,
        servers: options.dnsForwarders,
        own: [NAMESERVER_ADDRESS, CONTAINER_NAMESERVER],
        port: options.dnsForwarderPort,
      }),
      random,
      log,
    });
    super({
      kernel: new LinuxBridgeKernel({ forwarding: options.forwarding, clock, log }),
      ports: options.ports ?? new SocketPortHolder(),
      store: definitionFile(options.definitionFile),
      clock,
      random,
      log,
      settings: options.settings,
      onChange: options.onChange,
      onNames: async (containers) => {
        names.update(containers);
        try {
          // Not at first: its address is made with the first bridge.
          if (containers.length > 0) await dns.start();
        } catch (error) {
          log.error('containers have no name server', { error: messageOf(error) });
        }
      },
    });
    this.#dns = dns;
    this.#unlisten = options.rules?.listen((change) => this.rulesChanged(change));
  }

  override async close(): Promise<void> {
    this.#unlisten?.();
    await super.close();
    await this.#dns.close();
  }
}
