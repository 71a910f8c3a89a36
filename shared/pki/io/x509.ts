import {
  createHash,
  createPrivateKey,
  createPublicKey,
  generateKeyPairSync,
  type KeyObject,
  randomBytes,
  sign,
  verify,
  X509Certificate,
} from 'node:crypto';
import { messageOf, ShoalError } from '../../errors.ts';
import { type IpAddress, parseIp } from '../../model/network/cidr.ts';
import {
  BACKDATE_MS,
  type CertificateContent,
  caNotBeforeMs,
  certificateBody,
  keyBitsOf,
  nameOf,
  parseRequest,
  publicKeyOf,
  requestBody,
  signed,
  subjectOf,
} from '../certificate.ts';
import { sequence } from '../der.ts';
import type { TlsIdentity } from '../identity.ts';
import { digestToken } from '../join-token.ts';
import { fromPem, toPem } from '../pem.ts';
import {
  type CertificateRole,
  holderOf,
  organizationalUnit,
  roleOfOrganizationalUnit,
} from '../roles.ts';

/** Root certificates are valid for 20 years, as in Swarm. */
const ROOT_VALIDITY_MS = 630_720_000_000;
const CURVE = 'prime256v1'; // OpenSSL's name for P-256
const SERIAL_BYTES = 16;
const CERTIFICATE = 'CERTIFICATE';
const REQUEST = 'CERTIFICATE REQUEST';

export type KeyAndCertificate = Readonly<{ certificatePem: string; keyPem: string }>;

/** Creates a self-signed ECDSA P-256 root. It expires 20 years after `nowMs`. */
export function createRootCa(commonName = 'swarm-ca', nowMs = Date.now()): KeyAndCertificate {
  const { privateKey, publicKey } = generateKeyPairSync('ec', { namedCurve: CURVE });
  const spki = publicKey.export({ type: 'spki', format: 'der' });
  const name = nameOf({ commonName });
  const keyId = keyIdOf(spki);
  const body = certificateBody({
    serial: newSerial(),
    issuer: name,
    subject: name,
    notBeforeMs: caNotBeforeMs(nowMs),
    notAfterMs: nowMs + ROOT_VALIDITY_MS,
    publicKey: spki,
    subjectKeyId: keyId,
    authorityKeyId: keyId,
    isAuthority: true,
    dnsNames: [],
  });
  return { certificatePem: signWith(privateKey, body, CERTIFICATE), keyPem: keyToPem(privateKey) };
}

/**
 * Cross-signs the root `nextPem` with `root`, so that a node that trusts only `root` also accepts certificates from the
 * new root. The result expires with whichever root expires first.
 */
export function crossSign(nextPem: string, root: KeyAndCertificate, nowMs = Date.now()): string {
  const next = new X509Certificate(derOf(nextPem));
  const rootBytes = derOf(root.certificatePem);
  const issuer = new X509Certificate(rootBytes);
  const publicKey = next.publicKey.export({ type: 'spki', format: 'der' });
  const body = certificateBody({
    serial: newSerial(),
    issuer: subjectOf(rootBytes),
    subject: subjectOf(derOf(nextPem)),
    notBeforeMs: caNotBeforeMs(nowMs),
    notAfterMs: Math.min(Date.parse(next.validTo), Date.parse(issuer.validTo)),
    publicKey,
    subjectKeyId: keyIdOf(publicKey),
    authorityKeyId: keyIdOf(issuer.publicKey.export({ type: 'spki', format: 'der' })),
    isAuthority: true,
    dnsNames: [],
  });
  return signWith(createPrivateKey(root.keyPem), body, CERTIFICATE);
}

/** Generates a P-256 key and a certificate request for it. The subject is a placeholder that the CA replaces. */
export function createKeyAndCsr(): { keyPem: string; csrPem: string } {
  const { privateKey, publicKey } = generateKeyPairSync('ec', { namedCurve: CURVE });
  const spki = publicKey.export({ type: 'spki', format: 'der' });
  const body = requestBody(nameOf({ commonName: 'swarm-node' }), spki);
  return { keyPem: keyToPem(privateKey), csrPem: signWith(privateKey, body, REQUEST) };
}

/** Creates a certificate request in DER format for a host name. The subject is empty, because a name can exceed its limit. */
export function csrOfHost(host: string, keyPem: string): Uint8Array {
  const key = createPrivateKey(keyPem);
  const spki = createPublicKey(key).export({ type: 'spki', format: 'der' });
  const body = requestBody(sequence(), spki, host);
  return signed(body, sign('sha256', body, { key, dsaEncoding: 'der' }));
}

/** Creates a certificate request with the subject and key of a root, for an external CA to cross-sign. */
export function csrOfRoot({ certificatePem, keyPem }: KeyAndCertificate): string {
  const { subjectDer, publicKeyDer } = parseCertificate(certificatePem);
  return signWith(createPrivateKey(keyPem), requestBody(subjectDer, publicKeyDer), REQUEST);
}

export type SignRequest = Readonly<{
  csrPem: string;
  caCertificatePem: string;
  caKeyPem: string;
  nodeId: string;
  role: CertificateRole;
  clusterId: string;
  validityMs: number;
  nowMs?: number;
}>;

/**
 * Issues a node certificate with CN = node ID, OU = role and O = cluster ID, regardless of the requested subject.
 * Throws ShoalError `invalid-argument` if the request is malformed, its key is not P-256, or its signature does not
 * prove possession of the key.
 */
export function signCsr(request: SignRequest): string {
  const { nodeId, clusterId } = request;
  const unit = organizationalUnit(request.role);
  return signLeaf(request, {
    subject: nameOf({ commonName: nodeId, organization: clusterId, organizationalUnit: unit }),
    dnsNames: [unit, nodeId],
  });
}

export type ServerSignRequest = Omit<SignRequest, 'nodeId' | 'role'> &
  Readonly<{
    /** Host names and IP addresses. */
    names: readonly string[];
  }>;

/** Issues a server certificate for browsers. It has no node ID or role, so it cannot be used to impersonate a node. */
export function signServerCsr(request: ServerSignRequest): string {
  const { names, clusterId } = request;
  const addresses = names.map((name) => parseIp(name)).filter((ip) => ip !== undefined);
  return signLeaf(request, {
    subject: nameOf({ commonName: names[0] ?? 'shoal', organization: clusterId }),
    dnsNames: names.filter((name) => parseIp(name) === undefined),
    addresses: addresses.map(ipBytes),
    isServerOnly: true,
  });
}

function signLeaf(
  request: Pick<SignRequest, 'csrPem' | 'caCertificatePem' | 'caKeyPem' | 'validityMs' | 'nowMs'>,
  content: Pick<CertificateContent, 'subject' | 'dnsNames' | 'addresses' | 'isServerOnly'>,
): string {
  const publicKey = verifiedKeyOf(request.csrPem);
  const nowMs = request.nowMs ?? Date.now();
  const issuer = issuerOf(request.caCertificatePem, request.caKeyPem);
  const body = certificateBody({
    ...content,
    serial: newSerial(),
    issuer: issuer.subject,
    notBeforeMs: nowMs - BACKDATE_MS,
    // Do not outlive the root, after which the certificate could not be verified anyway.
    notAfterMs: Math.min(nowMs + request.validityMs, issuer.notAfterMs),
    publicKey,
    subjectKeyId: keyIdOf(publicKey),
    authorityKeyId: issuer.keyId,
    isAuthority: false,
  });
  return signWith(issuer.key, body, CERTIFICATE);
}

type Issuer = KeyAndCertificate &
  Readonly<{ key: KeyObject; subject: Uint8Array; keyId: Uint8Array; notAfterMs: number }>;

/** The CA that signed last. Parsing its key and certificate costs more than a signature. */
let lastIssuer: Issuer | undefined;

export function issuerOf(certificatePem: string, keyPem: string): Issuer {
  if (lastIssuer?.certificatePem === certificatePem && lastIssuer.keyPem === keyPem)
    return lastIssuer;
  const bytes = derOf(certificatePem);
  const certificate = new X509Certificate(bytes);
  lastIssuer = {
    certificatePem,
    keyPem,
    key: createPrivateKey(keyPem),
    subject: subjectOf(bytes),
    keyId: keyIdOf(certificate.publicKey.export({ type: 'spki', format: 'der' })),
    notAfterMs: Date.parse(certificate.validTo),
  };
  return lastIssuer;
}

function ipBytes({ family, value }: IpAddress): Uint8Array {
  const digits = family === 4 ? 8 : 32;
  return Buffer.from(value.toString(16).padStart(digits, '0'), 'hex');
}

export type CertificateInfo = Readonly<{
  /** The subject's common name (CN). */
  nodeId: string;
  /** The node's role, or undefined for other certificates such as the root. */
  role: CertificateRole | undefined;
  /** The subject's organization (O). */
  clusterId: string;
  /** The issuer's common name (CN). */
  issuer: string;
  serial: string;
  notBeforeMs: number;
  notAfterMs: number;
  /** The certificate's own public key in DER, for rotation checks. A certificate does not contain its issuer's key. */
  publicKeyDer: Uint8Array;
  subjectDer: Uint8Array;
}>;

/** Parses the first certificate in a PEM string. Throws ShoalError `invalid-argument`. */
export function parseCertificate(pem: string): CertificateInfo {
  const bytes = derOf(pem);
  const certificate = new X509Certificate(bytes);
  const subject = fieldsOf(certificate.subject);
  return {
    nodeId: subject.get('CN') ?? '',
    role: roleOfOrganizationalUnit(subject.get('OU')),
    clusterId: subject.get('O') ?? '',
    issuer: fieldsOf(certificate.issuer).get('CN') ?? '',
    serial: certificate.serialNumber,
    notBeforeMs: Date.parse(certificate.validFrom),
    notAfterMs: Date.parse(certificate.validTo),
    publicKeyDer: certificate.publicKey.export({ type: 'spki', format: 'der' }),
    subjectDer: subjectOf(bytes),
  };
}

/**
 * Assembles and validates a node's TLS identity. Throws ShoalError `invalid-argument` if the key does not match the
 * certificate, the certificate is not a node certificate, or none of the roots issued it.
 */
export function createIdentity(
  certificatePem: string,
  keyPem: string,
  rootsPem: string,
): TlsIdentity {
  const certificate = new X509Certificate(derOf(certificatePem));
  const info = parseCertificate(certificatePem);
  const holder = holderOf({ CN: info.nodeId, O: info.clusterId, OU: ouOf(info.role) });
  if (holder === undefined) {
    throw new ShoalError('invalid-argument', 'the certificate is not a cluster node certificate');
  }
  if (!certificate.checkPrivateKey(createPrivateKey(keyPem))) {
    throw new ShoalError('invalid-argument', 'the private key does not match the certificate');
  }
  if (!isIssuedByAny(certificatePem, rootsPem)) {
    throw new ShoalError(
      'invalid-argument',
      "the certificate was not issued by any of the cluster's root certificates",
    );
  }
  return { certificatePem, keyPem, rootsPem, holder };
}

/** Reports whether one of the roots signed the certificate. It does not check the validity period. */
export function isIssuedByAny(certificatePem: string, rootsPem: string): boolean {
  const certificate = new X509Certificate(derOf(certificatePem));
  return fromPem(CERTIFICATE, rootsPem).some((bytes) => {
    const root = new X509Certificate(bytes);
    return certificate.checkIssued(root) && certificate.verify(root.publicKey);
  });
}

/** Returns the digest used in join tokens, which is the SHA-256 of the first certificate's DER bytes in base 36. */
export function rootDigest(rootPem: string): string {
  return digestToken(createHash('sha256').update(derOf(rootPem)).digest());
}

/**
 * Returns the same digest as `keyDigest`, without the cost of decoding and encoding the key. Use it only for a result of
 * `signCsr`, because it does not validate the certificate.
 */
export function issuedKeyDigest(certificatePem: string): string {
  const publicKey = publicKeyOf(derOf(certificatePem));
  return digestToken(createHash('sha256').update(publicKey).digest());
}

/** Verifies a certificate request and returns its public key in DER. Throws the same errors as `signCsr`. */
export function verifiedKeyOf(csrPem: string): Uint8Array {
  try {
    const [bytes] = fromPem(REQUEST, csrPem);
    if (bytes === undefined) throw new RangeError('there is no CERTIFICATE REQUEST block');
    const parsed = parseRequest(bytes);
    const key = createPublicKey({
      key: Buffer.from(parsed.publicKey),
      format: 'der',
      type: 'spki',
    });
    if (key.asymmetricKeyType !== 'ec' || key.asymmetricKeyDetails?.namedCurve !== CURVE) {
      throw new RangeError('the key is not an ECDSA key on P-256');
    }
    if (!verify('sha256', parsed.body, { key, dsaEncoding: 'der' }, parsed.signature)) {
      throw new RangeError('the signature does not match the public key');
    }
    // Re-encode the key, so that untrusted bytes are never copied into a certificate.
    return key.export({ type: 'spki', format: 'der' });
  } catch (error) {
    throw new ShoalError('invalid-argument', `csr: ${messageOf(error)}`, { cause: error });
  }
}

function derOf(pem: string): Uint8Array {
  const [bytes] = fromPem(CERTIFICATE, pem);
  if (bytes === undefined) {
    throw new ShoalError('invalid-argument', 'there is no CERTIFICATE block in the PEM text');
  }
  return bytes;
}

export function signWith(key: KeyObject, body: Uint8Array, label: string): string {
  return toPem(label, signed(body, sign('sha256', body, { key, dsaEncoding: 'der' })));
}

export function keyToPem(key: KeyObject): string {
  return key.export({ type: 'pkcs8', format: 'pem' }).toString();
}

export function keyIdOf(spki: Uint8Array): Uint8Array {
  return createHash('sha1').update(keyBitsOf(spki)).digest();
}

export function newSerial(): Uint8Array {
  const serial = randomBytes(SERIAL_BYTES);
  serial[0] = ((serial[0] ?? 0) & 0x7f) | 0x40; // Make the serial positive, with no leading zero byte.
  return serial;
}

function ouOf(role: CertificateRole | undefined): string | undefined {
  return role === undefined ? undefined : organizationalUnit(role);
}

/** Parses a distinguished name in Node's format, which has one `KEY=value` per line. */
function fieldsOf(name: string): Map<string, string> {
  return new Map(
    name.split('\n').map((line): [string, string] => {
      const at = line.indexOf('=');
      return [line.slice(0, at), line.slice(at + 1)];
    }),
  );
}
