import { Resolver } from 'node:dns/promises';
import { messageOf } from '../../../../shared/errors.ts';
import type { IptablesFamily } from '../../../network/kernel/firewalls.ts';
import type { ForwardingSettings } from '../../../network/kernel/forwarding.ts';
import { output } from '../../../network/kernel/io/firewalls.ts';
import { isForwardingRestricted } from '../../../network/kernel/io/forward-chain.ts';
import { isForwarding } from '../../../network/kernel/io/forwarding.ts';
import { tcpPaths } from '../tcp-paths.ts';
import type { NetworkCheck, TcpPath } from '../types.ts';

/** The DNS error codes that mean that the server did not respond. Any other result proves that it is reachable. */
const NO_RESPONSE = ['ETIMEOUT', 'ECONNREFUSED'];

export function checkForwarding(settings: ForwardingSettings): Promise<NetworkCheck['forwarding']> {
  const stateOf = async (family: IptablesFamily) => {
    // By default, Shoal enables IP forwarding when the first container starts, so forwarding can be off without being a
    // problem.
    if (!(await isForwarding(family))) {
      return family === 'ip' && !settings.enable ? 'disabled' : 'unused';
    }
    if (await isForwardingRestricted(family)) return 'restricted';
    return settings.noDrop ? 'router' : 'open';
  };
  return Promise.all(
    (['ip', 'ip6'] as const).map(async (family) => ({ family, state: await stateOf(family) })),
  );
}

/**
 * Checks that each DNS server responds. It queries `localhost`, which a server can answer without contacting an
 * upstream server.
 */
export function checkDnsServers(servers: readonly string[]): Promise<NetworkCheck['dnsServers']> {
  return Promise.all(
    servers.map(async (address) => {
      const resolver = new Resolver({ timeout: 1_000, tries: 2 });
      try {
        resolver.setServers([address]);
        await resolver.resolve4('localhost');
        return { address };
      } catch (error) {
        const { code = '' } = error as NodeJS.ErrnoException;
        if (NO_RESPONSE.includes(code)) return { address, error: code };
        return code.startsWith('ERR_') ? { address, error: messageOf(error) } : { address };
      }
    }),
  );
}

/** Reads the kernel's statistics for this host's existing TCP connections to the peers. It sends no packets. */
export async function measurePaths(peers: readonly string[]): Promise<TcpPath[]> {
  if (peers.length === 0) return [];
  return tcpPaths(await output('ss', ['-tinoH', 'state', 'established']), peers);
}
