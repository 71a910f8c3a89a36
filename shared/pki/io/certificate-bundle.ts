import { createPrivateKey, type KeyObject, X509Certificate } from 'node:crypto';
import { createSecureContext } from 'node:tls';
import { messageOf, ShoalError } from '../../errors.ts';
import { decodeText } from '../../text/decode.ts';
import type { CertificateBundle } from '../bundle.ts';
import { fromPem, toPem } from '../pem.ts';
import { keyToPem } from './x509.ts';

const MAX_BYTES = 64 * 1024;
/** HAProxy receives a chain and its key in a single buffer of 16 KiB. */
const MAX_SERVED_BYTES = 15_000;
const MAX_CERTIFICATES = 10;
const MIN_RSA_BITS = 2048;
const MAX_ISSUER_LENGTH = 100;
const CURVES = ['prime256v1', 'secp384r1', 'secp521r1'];
const KEY_FORMATS = [
  ['PRIVATE KEY', 'pkcs8'],
  ['RSA PRIVATE KEY', 'pkcs1'],
  ['EC PRIVATE KEY', 'sec1'],
] as const;

/**
 * Parses and normalizes a PEM file with a private key and certificates in any order. Throws ShoalError
 * `invalid-argument` if a TLS server could not use them. The message never quotes the file.
 */
export function readBundle(data: Uint8Array): CertificateBundle {
  if (data.length > MAX_BYTES) throw invalid(`it is larger than ${MAX_BYTES / 1024} KiB`);
  const text = decodeText(data, 'it');
  const certificates = certificatesOf(text);
  const key = keyOf(text);
  const [leaf] = certificates
    .filter((certificate) => certificate.checkPrivateKey(key))
    .sort((a, b) => Date.parse(b.validTo) - Date.parse(a.validTo));
  if (leaf === undefined) throw invalid('its private key does not match any of its certificates');
  const chainPem = chainOf(leaf, certificates)
    .map(({ raw }) => toPem('CERTIFICATE', raw))
    .join('');
  const keyPem = keyToPem(key);
  if (chainPem.length + keyPem.length > MAX_SERVED_BYTES) {
    throw invalid(
      `its chain and key are larger than ${MAX_SERVED_BYTES} bytes: omit the root certificate, or use fewer names`,
    );
  }
  try {
    createSecureContext({ cert: chainPem, key: keyPem });
  } catch (error) {
    throw invalid(`it cannot be used for TLS: ${messageOf(error)}`);
  }
  const notBeforeMs = Date.parse(leaf.validFrom);
  const notAfterMs = Date.parse(leaf.validTo);
  if (!(notBeforeMs < notAfterMs)) throw invalid('its certificate has an invalid validity period');
  return {
    chainPem,
    keyPem,
    notBeforeMs,
    notAfterMs,
    issuer: issuerOf(leaf),
    names: namesOf(leaf),
  };
}

function certificatesOf(text: string): X509Certificate[] {
  const blocks = fromPem('CERTIFICATE', text);
  if (blocks.length < text.split('-----BEGIN CERTIFICATE-----').length - 1) {
    throw invalid('one of its certificates is truncated or damaged');
  }
  if (blocks.length === 0) {
    throw invalid('it contains no PEM certificate: convert a DER or PKCS #12 file with openssl');
  }
  if (blocks.length > MAX_CERTIFICATES) {
    throw invalid(`it contains more than ${MAX_CERTIFICATES} certificates`);
  }
  return blocks.map((bytes, at) => {
    try {
      return new X509Certificate(bytes);
    } catch (error) {
      throw invalid(`its certificate number ${at + 1} is damaged: ${messageOf(error)}`);
    }
  });
}

function keyOf(text: string): KeyObject {
  if (/BEGIN ENCRYPTED PRIVATE KEY|Proc-Type: 4,ENCRYPTED/.test(text)) {
    throw invalid('its private key is encrypted: remove the passphrase with "openssl pkey"');
  }
  const [first, ...others] = KEY_FORMATS.flatMap(([label, type]) =>
    fromPem(label, text).map((bytes) => ({ key: Buffer.from(bytes), type })),
  );
  if (first === undefined) {
    throw invalid('it contains no PEM private key: concatenate the certificate chain and the key');
  }
  if (others.length > 0) throw invalid('it contains more than one private key');
  let key: KeyObject;
  try {
    key = createPrivateKey({ ...first, format: 'der' });
  } catch (error) {
    throw invalid(`its private key is damaged: ${messageOf(error)}`);
  }
  const { modulusLength = 0, namedCurve = '' } = key.asymmetricKeyDetails ?? {};
  const isRsa = key.asymmetricKeyType === 'rsa';
  if (isRsa ? modulusLength >= MIN_RSA_BITS : CURVES.includes(namedCurve)) return key;
  throw invalid(
    `its private key is not supported: use RSA with at least ${MIN_RSA_BITS} bits, or ECDSA with P-256, P-384 or P-521`,
  );
}

/** Returns the leaf followed by its issuers. Unrelated certificates are dropped. */
function chainOf(leaf: X509Certificate, all: readonly X509Certificate[]): X509Certificate[] {
  const chain: X509Certificate[] = [];
  for (let next: X509Certificate | undefined = leaf; next !== undefined; ) {
    const last: X509Certificate = next;
    chain.push(last);
    next = all.find(
      (one) => last.checkIssued(one) && !chain.some(({ raw }) => raw.equals(one.raw)),
    );
  }
  return chain;
}

function namesOf({ subjectAltName = '' }: X509Certificate): string[] {
  // Node quotes an entry with special characters and escapes its commas, so such an entry never equals a host name.
  const entries = subjectAltName.split(', ').filter((entry) => entry.startsWith('DNS:'));
  return entries.map((entry) => entry.slice('DNS:'.length).toLowerCase());
}

function issuerOf({ issuer = '' }: X509Certificate): string {
  const name = /^CN=(.*)$/m.exec(issuer) ?? /^O=(.*)$/m.exec(issuer);
  return (name?.[1] ?? 'unknown').slice(0, MAX_ISSUER_LENGTH);
}

function invalid(message: string): ShoalError {
  return new ShoalError('invalid-argument', message);
}
