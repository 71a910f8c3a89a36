import { createRootCa, signServerCsr } from '../../shared/pki/io/x509.ts';

/** Stands in for the cluster's root CA when a test host without one needs a server certificate. */
export const SERVER_ROOT = createRootCa();

export function signedByServerRoot(csrPem: string, names: readonly string[]): string {
  return signServerCsr({
    csrPem,
    names,
    caCertificatePem: SERVER_ROOT.certificatePem,
    caKeyPem: SERVER_ROOT.keyPem,
    clusterId: 'c',
    validityMs: 3_600_000,
  });
}
