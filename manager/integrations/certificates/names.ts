import type { Node } from '../../../shared/gen/shoal/v1/objects.ts';
import { wildcardOf } from '../../../shared/model/http/host-name.ts';
import { routesOfSpec } from '../../../shared/model/http/service-routes.ts';
import { organizationalUnit } from '../../../shared/pki/roles.ts';
import type { ReadView } from '../../store/types.ts';

/**
 * Returns the host names of all routes, each with the name of its certificate secret or an empty string. A secret on
 * any route of a host applies to the whole host, because TLS selects the certificate before the path is known.
 * If services name different secrets, the service that was created last takes precedence.
 */
export function declaredHosts(view: Pick<ReadView, 'all'>): Map<string, string> {
  const secrets = new Map<string, string>();
  const newest = new Map<string, number>();
  for (const { spec, meta } of view.all('service')) {
    const createdAtMs = meta?.createdAtMs ?? 0;
    for (const { hosts, certificateSecret } of routesOfSpec(spec)) {
      for (const host of hosts) {
        const known = secrets.get(host) ?? '';
        const age = createdAtMs - (newest.get(host) ?? 0);
        const wins = age > 0 || (age === 0 && certificateSecret > known);
        if (known !== '' && (certificateSecret === '' || !wins)) continue;
        secrets.set(host, certificateSecret);
        newest.set(host, createdAtMs);
      }
    }
  }
  return secrets;
}

/**
 * Returns the names that identify a node or its dashboard to a client that trusts the cluster's root, and the wildcards
 * that match them. The cluster's CA does not issue route certificates for these names.
 */
export function reservedNames(view: Pick<ReadView, 'all'>): Set<string> {
  const names = new Set(['localhost', organizationalUnit('manager'), organizationalUnit('worker')]);
  for (const node of view.all('node')) for (const name of namesOfNode(node)) names.add(name);
  return names;
}

/** Returns the reserved names of one node. */
export function namesOfNode({ id, description }: Node): string[] {
  const hostname = (description?.hostname ?? '').toLowerCase().replace(/\.$/, '');
  return [id, hostname, wildcardOf(hostname) ?? hostname];
}
