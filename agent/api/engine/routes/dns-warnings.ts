import { messageOf } from '../../../../shared/errors.ts';
import type { Cluster } from '../../../../shared/gen/shoal/v1/objects.ts';
import { zoneOf } from '../../../../shared/model/http/dns-settings.ts';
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
  if (names.length === 0) return [];
  try {
    const control = deps.access.control(caller);
    const { cluster } = await control.getCluster(signal);
    const resolved = [...(await lookUpNames(deps, cluster, names))].flatMap(([name, addresses]) =>
      addresses === undefined ? [] : [{ name, addresses }],
    );
    if (resolved.length === 0) return [];
    const { objects: nodes } = await control.list('node', {}, signal);
    return hostNameWarnings(
      resolved,
      nodes,
      (cluster?.spec?.httpIngress?.trustedProxies.length ?? 0) > 0,
      cluster?.spec?.floating?.addresses.map(({ address }) => address),
    );
  } catch (error) {
    deps.log.debug('cannot check the host names of routes', { error: messageOf(error) });
    return [];
  }
}

/** Returns the addresses of the names whose records Shoal does not keep. The value is undefined if the lookup has failed or was skipped. */
export async function lookUpNames(
  { resolveName }: Pick<EngineDeps, 'resolveName'>,
  cluster: Cluster | undefined,
  names: readonly string[],
): Promise<Map<string, readonly string[] | undefined>> {
  const dns = cluster?.spec?.dns;
  // The leader is about to create the records of these names, and a lookup would make the resolver cache their absence.
  const isKept = (name: string) => dns?.provider && !dns.suspended && zoneOf(dns, name);
  const lookups = [...new Set(names)]
    .filter((name) => !isKept(name))
    .map(async (name, at) => [name, at < MAX_NAMES ? await resolveName(name) : undefined] as const);
  return new Map(await Promise.all(lookups));
}
