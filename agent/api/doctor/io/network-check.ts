import { Resolver } from 'node:dns/promises';
import { messageOf } from '../../../../shared/errors.ts';
import type { IptablesFamily } from '../../../network/kernel/firewalls.ts';
import type { ForwardingSettings } from '../../../network/kernel/forwarding.ts';
import { output } from '../../../network/kernel/io/firewalls.ts';
import { isForwardingRestricted } from '../../../network/kernel/io/forward-chain.ts';
import { isForwarding } from '../../../network/kernel/io/forwarding.ts';
import { tcpPaths } from '../tcp-paths.ts';
import type { NetworkCheck, TcpPath } from '../types.ts';

/** Only these results mean that no response arrived. */
const NO_RESPONSE = ['ETIMEOUT', 'ECONNREFUSED'];

export function checkForwarding(settings: ForwardingSettings): Promise<NetworkCheck['forwarding']> {
  const stateOf = async (family: IptablesFamily) => {
    // By default, forwarding is enabled with the first container.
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

/** Sends each server a query for a name that it does not have to forward. */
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

/** Reads what the kernel has measured on this host's connections to the peers. It sends nothing. */
export async function measurePaths(peers: readonly string[]): Promise<TcpPath[]> {
  if (peers.length === 0) return [];
  return tcpPaths(await output('ss', ['-tinoH', 'state', 'established']), peers);
}
