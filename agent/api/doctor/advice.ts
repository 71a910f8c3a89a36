// Advice about settings that work as configured, and are therefore not in the list of problems.
import type { ListCertificatesResponse } from '../../../shared/gen/shoal/v1/certificates.ts';
import { warning } from './finding.ts';
import type { Finding } from './types.ts';

/** Reports the host names that use the cluster's CA because ACME is disabled or has not finished its order. */
export function certificateAdvice({
  certificates,
  acmeEnabled,
}: Omit<ListCertificatesResponse, 'rootsPem'>): Finding[] {
  const local = certificates.filter(
    (one) => one.source === 'cluster' && !one.failed && !one.blocked,
  );
  if (local.length === 0) return [];
  const text = `${local.length} of ${certificates.length} host names use the cluster's CA`;
  return [
    acmeEnabled
      ? warning(
          'https',
          `${text} until their ACME orders complete`,
          'wait, then run "shoal cert ls"',
        )
      : warning(
          'https',
          `ACME is disabled, so ${text}, which browsers do not trust by default`,
          'run "shoal cert acme enable", or install the root from "shoal cert ca" on the clients',
        ),
  ];
}
