import type { TlsInfo } from './node.ts';

const NONE: TlsInfo = { TrustRoot: '', CertIssuerSubject: '', CertIssuerPublicKey: '' };

/**
 * Returns a root certificate as the API shows it, with the PEM text and the base64-encoded DER of its subject and
 * public key. The result is only for display, so invalid input yields empty fields instead of an error.
 */
export function tlsInfo(certificatePem: string): TlsInfo {
  const body = /-----BEGIN CERTIFICATE-----([\s\S]+?)-----END CERTIFICATE-----/.exec(
    certificatePem,
  );
  if (body?.[1] === undefined) return NONE;
  const certificate = Buffer.from(body[1], 'base64');
  const tbs = childrenOf(
    certificate,
    childrenOf(certificate, { start: 0, from: 0, end: certificate.length })[0],
  )[0];
  // The fields are [0] version, serial, algorithm, issuer, validity, subject and public key (RFC 5280, 4.1). Version 1
  // certificates omit the version.
  const parts = childrenOf(certificate, tbs);
  const first = parts[0];
  const offset = first !== undefined && certificate[first.start] === 0xa0 ? 1 : 0;
  const slice = (span: Span | undefined) =>
    span === undefined ? '' : certificate.subarray(span.start, span.end).toString('base64');
  return {
    TrustRoot: certificatePem,
    CertIssuerSubject: slice(parts[offset + 4]),
    CertIssuerPublicKey: slice(parts[offset + 5]),
  };
}

/** Offsets of a DER element: its first byte, the first byte of its content, and the first byte after it. */
type Span = Readonly<{ start: number; from: number; end: number }>;

function childrenOf(der: Uint8Array, parent: Span | undefined): Span[] {
  const children: Span[] = [];
  let at = parent?.from ?? 0;
  while (parent !== undefined && at + 2 <= parent.end) {
    const short = der[at + 1] ?? 0;
    const lengthBytes = short < 0x80 ? 0 : short & 0x7f;
    let length = short < 0x80 ? short : 0;
    for (let i = 0; i < lengthBytes; i++) length = length * 256 + (der[at + 2 + i] ?? 0);
    const from = at + 2 + lengthBytes;
    if (from + length > parent.end) break;
    children.push({ start: at, from, end: from + length });
    at = from + length;
  }
  return children;
}
