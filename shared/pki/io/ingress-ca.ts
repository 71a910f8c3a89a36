// The CA that issues the certificates of HTTP routes. Users choose the host names and every proxy node holds the keys,
// so these certificates must never pass for a node's. They have no role, no client usage, and no root as their issuer.
import { generateKeyPairSync } from 'node:crypto';
import type { CertificateBundle } from '../bundle.ts';
import {
  BACKDATE_MS,
  CA_WITHOUT_SUBORDINATES,
  type CertificateContent,
  caNotBeforeMs,
  certificateBody,
  nameOf,
} from '../certificate.ts';
import { octetString } from '../der.ts';
import { fromPem } from '../pem.ts';
import { organizationalUnit } from '../roles.ts';
import {
  issuerOf,
  type KeyAndCertificate,
  keyIdOf,
  keyToPem,
  newSerial,
  signWith,
} from './x509.ts';

const DAY_MS = 86_400_000;
const LEAF_VALIDITY_MS = 90 * DAY_MS;
const SELF_SIGNED_CA_VALIDITY_MS = 20 * 365 * DAY_MS;
const CA_NAME = 'Shoal ingress CA';
const MAX_COMMON_NAME_LENGTH = 64;

/** Creates the ingress CA as an intermediate that expires with `root`, or as a root of its own without one. */
export function createIngressCa(
  root: KeyAndCertificate | undefined,
  nowMs: number,
): KeyAndCertificate {
  const rootEndMs = root && issuerOf(root.certificatePem, root.keyPem).notAfterMs;
  return create(root, {
    subject: nameOf({ commonName: CA_NAME }),
    notBeforeMs: caNotBeforeMs(nowMs),
    notAfterMs: rootEndMs ?? nowMs + SELF_SIGNED_CA_VALIDITY_MS,
    isAuthority: true,
    dnsNames: [],
    excludedDomains: [organizationalUnit('manager'), organizationalUnit('worker')],
  });
}

/** Reports whether a root's path length constraint allows an intermediate CA. */
export function allowsIntermediate(rootPem: string): boolean {
  const [bytes = new Uint8Array()] = fromPem('CERTIFICATE', rootPem);
  return !Buffer.from(bytes).includes(Buffer.from(octetString(CA_WITHOUT_SUBORDINATES)));
}

/** Issues a certificate with a new key. The result is self-signed if there is no `ca`, and lacks the CA's chain. */
export function issueRouteCertificate(
  host: string,
  ca: KeyAndCertificate | undefined,
  nowMs: number,
): CertificateBundle {
  const wholeSecondMs = nowMs - (nowMs % 1000);
  const validity = {
    notBeforeMs: wholeSecondMs - BACKDATE_MS,
    notAfterMs: wholeSecondMs + LEAF_VALIDITY_MS,
  };
  const { certificatePem, keyPem } = create(ca, {
    ...validity,
    subject: nameOf({ commonName: host.length > MAX_COMMON_NAME_LENGTH ? 'Shoal route' : host }),
    isAuthority: false,
    isServerOnly: true,
    dnsNames: [host],
  });
  const issuer = ca === undefined ? 'self-signed' : CA_NAME;
  return { ...validity, chainPem: certificatePem, keyPem, issuer, names: [host] };
}

/** Generates a P-256 private key. */
export function createKeyPem(): string {
  return keyToPem(generateKeyPairSync('ec', { namedCurve: 'P-256' }).privateKey);
}

type Content = Omit<
  CertificateContent,
  'serial' | 'issuer' | 'publicKey' | 'subjectKeyId' | 'authorityKeyId'
>;

function create(ca: KeyAndCertificate | undefined, content: Content): KeyAndCertificate {
  const pair = generateKeyPairSync('ec', { namedCurve: 'P-256' });
  const publicKey = pair.publicKey.export({ type: 'spki', format: 'der' });
  const own = { key: pair.privateKey, subject: content.subject, keyId: keyIdOf(publicKey) };
  const issuer = ca === undefined ? own : issuerOf(ca.certificatePem, ca.keyPem);
  const body = certificateBody({
    ...content,
    serial: newSerial(),
    issuer: issuer.subject,
    publicKey,
    subjectKeyId: own.keyId,
    authorityKeyId: issuer.keyId,
  });
  return { certificatePem: signWith(issuer.key, body, 'CERTIFICATE'), keyPem: keyToPem(own.key) };
}
