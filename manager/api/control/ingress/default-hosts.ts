// Checks for the default route and the default certificate, which receive the clients of all unknown host names.

import { ShoalError } from '../../../../shared/errors.ts';
import type { ClusterSpec } from '../../../../shared/gen/shoal/v1/objects.ts';
import { ingressSettingsOf } from '../../../../shared/model/http/ingress-settings.ts';
import { precondition } from '../../../model/errors.ts';
import type { ReadView } from '../../../store/types.ts';

const DEFAULTS = ['defaultRoute', 'defaultCertificate'] as const;

/** Rejects a new default whose host name has no route. An unchanged one is accepted, so that it blocks no other change. */
export function checkDefaultHosts(view: ReadView, spec: ClusterSpec): void {
  const [before, after] = [ingressSettingsOf(view.cluster()?.spec), ingressSettingsOf(spec)];
  for (const name of DEFAULTS) {
    const host = after[name];
    if (host === '' || host === before[name] || isRouted(view, host)) continue;
    throw precondition(
      `HTTP ingress: no route has the host name ${host}: create the route first, or choose a name from "shoal route ls"`,
    );
  }
}

/** Prevents a caller with a scope from taking over a default after the last route of its host name was removed. */
export function checkNotDefault(view: ReadView, host: string): void {
  const settings = view.cluster()?.spec?.httpIngress;
  if (settings === undefined || isRouted(view, host)) return;
  const defaults = ingressSettingsOf({ httpIngress: settings });
  if (DEFAULTS.every((name) => defaults[name] !== host)) return;
  throw new ShoalError(
    'permission-denied',
    `the host name ${host} is reserved as the cluster's default route or certificate: use another name, or ask an administrator`,
  );
}

function isRouted(view: ReadView, host: string): boolean {
  return view.countByKey('service', 'route', host) > 0;
}
