import type {
  AcmeSettings,
  ListCertificatesResponse,
} from '../../../../shared/gen/shoal/v1/certificates.ts';
import type { Service, ServiceSpec } from '../../../../shared/gen/shoal/v1/objects.ts';
import { sameValue } from '../../../../shared/model/equal.ts';
import { routesOfSpec } from '../../../../shared/model/http/service-routes.ts';
import { invalid, notFound, precondition } from '../../../model/errors.ts';
import { trustedRootsPem } from '../../../model/nodes/trust.ts';
import { eabKeyOf, secretCertificate } from '../../../model/routes/certificate-secret.ts';
import {
  acmeSettingsOf,
  certificateState,
  INGRESS_CA_ID,
} from '../../../model/routes/certificates.ts';
import { ANY_ROUTE } from '../../../store/route-keys.ts';
import { toStoreObject, updateAction } from '../../../store/tables.ts';
import type { ReadView } from '../../../store/types.ts';
import type { ControlDeps } from '../deps.ts';
import type { VisibilityFilter } from '../reads/list.ts';

/** Returns the certificates of the routes of the visible services. */
export function listCertificates(
  view: ReadView,
  isVisible?: VisibilityFilter,
): ListCertificatesResponse {
  const hosts = view
    .byKey('service', 'route', ANY_ROUTE)
    .filter((service) => isVisible?.(toStoreObject('service', service)) ?? true)
    .flatMap(({ spec }) => routesOfSpec(spec).flatMap((route) => route.hosts));
  const ingressCa = view.get('issuer', INGRESS_CA_ID);
  const root = view.cluster()?.rootCa;
  return {
    certificates: [...new Set(hosts)].sort().map((host) => certificateState(view, host)),
    rootsPem: ingressCa?.selfSigned ? ingressCa.chainPem : root ? trustedRootsPem(root) : '',
    acmeEnabled: acmeSettingsOf(view) !== undefined,
  };
}

/** Returns the services that have a route with the host name. */
export function servicesOfHost(view: ReadView, host: string): Service[] {
  return view
    .byKey('service', 'route', host)
    .filter(({ spec }) => routesOfSpec(spec).some(({ hosts }) => hosts.includes(host)));
}

/** Marks a certificate for renewal. The leader's loop renews it as soon as the rate limits allow. */
export async function renewCertificate(
  { store, writer }: Pick<ControlDeps, 'store' | 'writer'>,
  host: string,
  signal?: AbortSignal,
): Promise<void> {
  const record = store.get('certificate', host);
  if (record === undefined || record.unusedSinceMs > 0) throw notFound('certificate', host);
  if (record.local?.source === 'secret') {
    throw precondition(
      `the certificate of ${host} comes from a secret: create a secret with the new certificate, and name it in the route`,
    );
  }
  if (record.local === undefined && acmeSettingsOf(store) === undefined) {
    throw precondition(
      `the certificate of ${host} comes from an ACME server, but ACME is disabled: run "shoal cert acme enable"`,
    );
  }
  // The user can have fixed the cause of a block, so the client must wait for the leader's next decision.
  const unblocked = { ...record, blocked: '', blockedUntilMs: 0 };
  const marked = updateAction('certificate', { ...unblocked, renewalRequested: true });
  await writer.write([marked], signal);
}

/**
 * Validates the certificate secrets of a service's routes. An expired certificate is accepted where the service already
 * uses it, so that it does not block other changes.
 */
export function checkCertificateSecrets(
  { store, roots, clock }: Pick<ControlDeps, 'store' | 'roots' | 'clock'>,
  spec: ServiceSpec,
  stored: Service | undefined,
): void {
  const used = new Set(routesOfSpec(stored?.spec).map((route) => route.certificateSecret));
  const secretOfHost = new Map<string, string>();
  for (const { hosts, certificateSecret: name } of routesOfSpec(spec)) {
    if (name === '') continue;
    const { notBeforeMs, notAfterMs } = secretCertificate(store, name, hosts, roots.readBundle);
    if (!used.has(name) && (clock.now() >= notAfterMs || clock.now() < notBeforeMs)) {
      const [from, to] = [notBeforeMs, notAfterMs].map((atMs) => new Date(atMs).toISOString());
      throw invalid(
        `cannot use the certificate secret ${name}: it is valid only from ${from} to ${to}`,
      );
    }
    for (const host of hosts) {
      const other = secretOfHost.get(host) ?? name;
      if (other !== name) {
        throw invalid(
          `the routes of ${host} name the certificate secrets ${other} and ${name}: a host name can have only one`,
        );
      }
      secretOfHost.set(host, name);
    }
  }
}

/** Validates the secret that changed ACME settings refer to. */
export function checkEabSecret(view: ReadView, settings: AcmeSettings | undefined): void {
  if (settings?.directory && !sameValue(settings, view.cluster()?.spec?.acme))
    eabKeyOf(view, settings);
}
