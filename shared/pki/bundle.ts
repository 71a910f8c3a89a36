import { wildcardOf } from '../model/http/host-name.ts';

/** A server's certificate chain, with the leaf first, and its private key in PKCS #8 format. */
export type CertificateBundle = Readonly<{
  chainPem: string;
  keyPem: string;
  notBeforeMs: number;
  notAfterMs: number;
  /** The issuer's common name or organization. */
  issuer: string;
  /** The leaf's DNS subject alternative names, in lowercase. */
  names: readonly string[];
}>;

/** Reports whether a certificate is valid for a host name. Only the same wildcard covers a wildcard host. */
export function coversHost({ names }: Pick<CertificateBundle, 'names'>, host: string): boolean {
  return names.includes(host) || names.includes(wildcardOf(host) ?? host);
}
