/**
 * Returns the statement that a node signs to renew a certificate that TLS no longer accepts, using that certificate's
 * key. The statement names its purpose, so the signature is not valid elsewhere. It includes the request, so replaying
 * it gains nothing.
 */
export function recoveryStatement(csrPem: string, certificatePem: string): Uint8Array {
  return new TextEncoder().encode(
    `shoal: recover a node certificate\n${certificatePem.trim()}\n${csrPem.trim()}\n`,
  );
}
