import type { ExternalCa } from '../../shared/gen/shoal/v1/objects.ts';
import type { CertificateHolder } from '../../shared/pki/roles.ts';
import { precondition } from './refuse.ts';
import type { SigningRoot } from './trust.ts';

/**
 * Has certificates signed by the first of the servers that gives a correct one. Throws ShoalError `invalid-argument` for a
 * request that is malformed, `failed-precondition` with the reason of each server.
 */
export interface ExternalSigner {
  signNode(
    servers: readonly ExternalCa[],
    csrPem: string,
    holder: CertificateHolder,
  ): Promise<string>;
  signServer(
    servers: readonly ExternalCa[],
    csrPem: string,
    names: readonly string[],
    clusterId: string,
  ): Promise<string>;
  /** The key of `next` in a certificate by the servers' root. */
  crossSign(servers: readonly ExternalCa[], next: SigningRoot): Promise<string>;
  /** Throws unless the server signs for nodes, and its certificates lead to `issuerPem`. The key of the trial is dropped. */
  check(server: ExternalCa, issuerPem: string): Promise<void>;
}

/** `external` loads the signer; left out where a manager makes no connections. */
export type ExternalDeps = Readonly<{ external?: (() => Promise<ExternalSigner>) | undefined }>;

export async function externalSigner({ external }: ExternalDeps): Promise<ExternalSigner> {
  if (external === undefined)
    throw precondition('this manager cannot reach external certificate authorities');
  return await external();
}
