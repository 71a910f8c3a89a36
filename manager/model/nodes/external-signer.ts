import type { ExternalCa } from '../../../shared/gen/shoal/v1/objects.ts';
import type { CertificateHolder } from '../../../shared/pki/roles.ts';
import { precondition } from '../errors.ts';
import type { SigningRoot } from './trust.ts';

/**
 * Requests certificates from external CAs, trying each server until one returns a valid certificate. Throws ShoalError
 * `invalid-argument` for a malformed request, or `failed-precondition` with each server's error.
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
  /** Cross-signs the root `next` with the external CA's root. */
  crossSign(servers: readonly ExternalCa[], next: SigningRoot): Promise<string>;
  /**
   * Issues a test certificate with a throwaway key. Throws unless the server signs node certificates that chain to
   * `issuerPem`.
   */
  check(server: ExternalCa, issuerPem: string): Promise<void>;
}

/**
 * `external` loads the client for external CAs. It is omitted in environments where the manager makes no network
 * connections.
 */
export type ExternalDeps = Readonly<{ external?: (() => Promise<ExternalSigner>) | undefined }>;

export async function externalSigner({ external }: ExternalDeps): Promise<ExternalSigner> {
  if (external === undefined)
    throw precondition('this manager cannot reach external certificate authorities');
  return await external();
}
