import { messageOf } from '../../../../shared/errors.ts';
import type { Call } from '../../http/http.ts';
import type { EngineDeps } from '../deps.ts';
import { hostNameWarnings } from '../services/host-name-warnings.ts';

/** The names are looked up concurrently, so this limit bounds the load on the DNS servers. */
const MAX_NAMES = 20;

/** Returns warnings for host names that do not resolve to the cluster. Never throws, because the service is stored. */
export async function dnsWarnings(
  deps: Pick<EngineDeps, 'access' | 'log' | 'resolveName'>,
  names: readonly string[],
  { caller, signal }: Call,
): Promise<string[]> {
  try {
    const lookups = [...new Set(names)].slice(0, MAX_NAMES).map(async (name) => {
      const addresses = await deps.resolveName(name);
      return addresses === undefined ? [] : [{ name, addresses }];
    });
    const resolved = (await Promise.all(lookups)).flat();
    if (resolved.length === 0) return [];
    const control = deps.access.control(caller);
    const [{ objects: nodes }, { cluster }] = await Promise.all([
      control.list('node', {}, signal),
      control.getCluster(signal),
    ]);
    return hostNameWarnings(
      resolved,
      nodes,
      (cluster?.spec?.httpIngress?.trustedProxies.length ?? 0) > 0,
    );
  } catch (error) {
    deps.log.debug('cannot check the host names of routes', { error: messageOf(error) });
    return [];
  }
}
