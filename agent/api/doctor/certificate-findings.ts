import type {
  CertificateState,
  ListCertificatesResponse,
} from '../../../shared/gen/shoal/v1/certificates.ts';
import { ok, problem, warning } from './finding.ts';
import type { Finding } from './types.ts';

const CHECK = 'https';
const MAX_FINDINGS = 20;
const LIST = 'run "shoal ingress certificate ls"';

/** Remedies for the errors of an order. The first pattern that matches applies. */
const REMEDIES: readonly (readonly [RegExp, string])[] = [
  [/rate ?limit/i, 'wait for the next attempt'],
  [
    /cannot reach the ACME server/,
    'check that the managers can connect to the ACME directory, directly or through HTTPS_PROXY',
  ],
  [
    /invalidProfile/,
    'run "shoal ingress acme enable" with a profile that the certificate authority offers',
  ],
  [/CAA/, "allow the certificate authority in the domain's CAA record"],
  [
    /dns-01|acme-dns-program/,
    'check that acme-dns-program returns only after all DNS servers of the domain serve the TXT record',
  ],
  [
    /http-01/,
    "check that the name's A and AAAA records point to the proxy nodes, and that their port 80 is reachable from the internet",
  ],
  [/Identifier/, 'use a name that the certificate authority issues for, or a certificate secret'],
];

/** Explains, for each host name of the routes, why it lacks the certificate that it should have. */
export function certificateFindings(
  { certificates, acmeEnabled }: Omit<ListCertificatesResponse, 'rootsPem'>,
  nowMs: number,
): Finding[] {
  if (certificates.length === 0) return [];
  const found = certificates
    .flatMap((state) => findingOf(state, acmeEnabled, nowMs) ?? [])
    .sort((a, b) => Number(b.level === 'problem') - Number(a.level === 'problem'));
  if (found.length > MAX_FINDINGS) {
    const more = found.splice(MAX_FINDINGS).length;
    found.push(
      warning(CHECK, `${more} more host names have a problem with their certificate`, LIST),
    );
  }
  const local = certificates.filter(({ source }) => source === 'cluster').length;
  if (!acmeEnabled && local > 0) {
    const text = `ACME is disabled, so ${local} of ${certificates.length} host names use the cluster's CA, which browsers do not trust by default`;
    const remedy =
      'run "shoal ingress acme enable", or install the root from "shoal ingress certificate ca" on the clients';
    found.push(warning(CHECK, text, remedy));
  }
  return found.length > 0 ? found : [ok(CHECK, 'every host name has a valid certificate')];
}

function findingOf(
  state: CertificateState,
  acmeEnabled: boolean,
  nowMs: number,
): Finding | undefined {
  const { host, source, error, notAfterMs, nextAttemptAtMs } = state;
  const isExpired = source !== '' && notAfterMs <= nowMs;
  if (state.failed || state.blocked) {
    const hasOld = source === 'acme' && !isExpired;
    const what = hasOld
      ? `the certificate expires at ${timeOf(notAfterMs)} and was not renewed`
      : 'no ACME certificate';
    const next = nextAttemptAtMs > nowMs ? ` (next attempt at ${timeOf(nextAttemptAtMs)})` : '';
    const level = hasOld && nowMs < state.alertAtMs ? warning : problem;
    return level(CHECK, `${host}: ${what}: ${error}${next}`, remedyOf(state));
  }
  if (error !== '') return warning(CHECK, `${host}: ${error}`, "change the service's route");
  if (source === '')
    return problem(CHECK, `${host}: no certificate has been issued yet`, "check the leader's log");
  if (nowMs >= state.alertAtMs) {
    const text = `${host}: the certificate ${isExpired ? 'expired' : 'expires'} at ${timeOf(notAfterMs)}`;
    const remedy =
      source === 'secret'
        ? 'create a secret with a new certificate, and name it in the route'
        : acmeEnabled
          ? LIST
          : 'run "shoal ingress acme enable"';
    return (isExpired ? problem : warning)(CHECK, text, remedy);
  }
  if (source !== 'cluster' || !acmeEnabled) return undefined;
  const text = `${host}: the ACME order is ${state.pending ? 'in progress' : 'queued'}, and the cluster's CA is used until it completes`;
  return warning(CHECK, text, `wait, then ${LIST}`);
}

function remedyOf({ host, error, failed }: CertificateState): string {
  const [pattern, remedy = 'fix the cause'] = REMEDIES.find(([one]) => one.test(error)) ?? [];
  if (pattern === REMEDIES[0]?.[0]) return remedy;
  return failed
    ? `${remedy}, then run "shoal ingress certificate renew '${host}'"`
    : 'change the configuration as described';
}

function timeOf(atMs: number): string {
  return `${new Date(atMs).toISOString().slice(0, -5)}Z`;
}
