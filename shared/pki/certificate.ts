import { sameValue } from '../model/equal.ts';
import {
  bitString,
  boolean,
  contextTag,
  type DerNode,
  der,
  objectId,
  octetString,
  readDer,
  sequence,
  TAG,
  time,
  unsignedInteger,
  utf8String,
} from './der.ts';

/**
 * Encodes the cluster's certificates (RFC 5280) and certificate requests (RFC 2986). Signing is done in io/. All keys
 * are ECDSA P-256, and all signatures use SHA-256.
 */
export type SubjectName = Readonly<{
  commonName: string;
  organization?: string;
  organizationalUnit?: string;
}>;

export type CertificateContent = Readonly<{
  /** The serial number in big-endian order. It must be nonzero and at most 20 bytes long. */
  serial: Uint8Array;
  /** A DER Name, either from nameOf() or copied verbatim from the subject of the issuer's certificate. */
  issuer: Uint8Array;
  subject: Uint8Array;
  notBeforeMs: number;
  notAfterMs: number;
  /** The DER SubjectPublicKeyInfo. */
  publicKey: Uint8Array;
  /** A SHA-1 or other short digest of the key (RFC 5280, section 4.2.1.2). */
  subjectKeyId: Uint8Array;
  authorityKeyId: Uint8Array;
  isAuthority: boolean;
  /** DNS names for TLS clients that require one. Shoal's clients check the role and cluster instead. */
  dnsNames: readonly string[];
  /** IP addresses in binary form, for browsers. */
  addresses?: readonly Uint8Array[];
  /** Omits the client authentication usage, so that the certificate cannot prove an identity in the cluster. */
  isServerOnly?: boolean;
  /**
   * Restricts a CA to issuing server certificates, with no IP address and no DNS name in or below the listed domains. The
   * CA cannot have subordinate CAs.
   */
  excludedDomains?: readonly string[];
}>;

/** As in Swarm, certificates are valid from an hour before they are issued, to tolerate hosts with slow clocks. */
export const BACKDATE_MS = 3_600_000;

/**
 * Returns the start of a CA certificate's validity. It is a fixed date, because a CA that was created while the clock
 * was ahead cannot be replaced automatically.
 */
export function caNotBeforeMs(nowMs: number): number {
  return Math.min(Date.UTC(2020, 0, 1), nowMs - BACKDATE_MS);
}

const OID = {
  ecdsaWithSha256: '1.2.840.10045.4.3.2',
  rsaEncryption: '1.2.840.113549.1.1.1',
  extensionRequest: '1.2.840.113549.1.9.14',
  commonName: '2.5.4.3',
  organization: '2.5.4.10',
  organizationalUnit: '2.5.4.11',
  subjectKeyId: '2.5.29.14',
  keyUsage: '2.5.29.15',
  subjectAltName: '2.5.29.17',
  basicConstraints: '2.5.29.19',
  nameConstraints: '2.5.29.30',
  authorityKeyId: '2.5.29.35',
  extendedKeyUsage: '2.5.29.37',
  serverAuth: '1.3.6.1.5.5.7.3.1',
  clientAuth: '1.3.6.1.5.5.7.3.2',
} as const;

/** Positions in the body of a version 3 certificate, which always starts with the version field. */
const SERIAL_FIELD = 1;
const SUBJECT_FIELD = 5;
const PUBLIC_KEY_FIELD = 6;

const RSA_ALGORITHM_OFFSET = 9;

const SIGNATURE_ALGORITHM = sequence(objectId(OID.ecdsaWithSha256));
/**
 * Key usage bits. A leaf has digitalSignature (bit 0, seven unused bits). A CA has keyCertSign and cRLSign (bits 5 and
 * 6, one unused bit).
 */
const USAGE_LEAF = bitString(Uint8Array.of(0b1000_0000), 7);
const KEY_USAGE_CA = bitString(Uint8Array.of(0b0000_0110), 1);

/** The basic constraints of a CA with a path length of 0. */
export const CA_WITHOUT_SUBORDINATES = sequence(boolean(true), unsignedInteger(Uint8Array.of(0)));

export function nameOf(name: SubjectName): Uint8Array {
  const attribute = (oid: string, value: string | undefined) =>
    value === undefined ? [] : [der(TAG.set, sequence(objectId(oid), utf8String(value)))];
  return sequence(
    ...attribute(OID.organization, name.organization),
    ...attribute(OID.organizationalUnit, name.organizationalUnit),
    ...attribute(OID.commonName, name.commonName),
  );
}

/** Encodes the TBSCertificate, which the issuer signs. */
export function certificateBody(content: CertificateContent): Uint8Array {
  const { excludedDomains } = content;
  const authority = excludedDomains ? CA_WITHOUT_SUBORDINATES : sequence(boolean(true));
  const extensions = [
    extension(OID.keyUsage, true, content.isAuthority ? KEY_USAGE_CA : USAGE_LEAF),
    extension(OID.basicConstraints, true, content.isAuthority ? authority : sequence()),
    extension(OID.subjectKeyId, false, octetString(content.subjectKeyId)),
    extension(
      OID.authorityKeyId,
      false,
      sequence(der(contextTag(0, false), content.authorityKeyId)),
    ),
  ];
  if (excludedDomains !== undefined) {
    extensions.push(
      extension(OID.extendedKeyUsage, false, sequence(objectId(OID.serverAuth))),
      extension(OID.nameConstraints, true, nameConstraints(excludedDomains)),
    );
  }
  if (!content.isAuthority) {
    const client = content.isServerOnly ? [] : [objectId(OID.clientAuth)];
    const purposes = sequence(objectId(OID.serverAuth), ...client);
    extensions.push(extension(OID.extendedKeyUsage, false, purposes));
  }
  const { dnsNames, addresses = [] } = content;
  if (dnsNames.length + addresses.length > 0) {
    const names = [
      ...dnsNames.map((name) => der(contextTag(2, false), new TextEncoder().encode(name))),
      ...addresses.map((address) => der(contextTag(7, false), address)),
    ];
    extensions.push(extension(OID.subjectAltName, false, sequence(...names)));
  }
  return sequence(
    der(contextTag(0, true), unsignedInteger(Uint8Array.of(2))), // X.509 version 3
    unsignedInteger(content.serial),
    SIGNATURE_ALGORITHM,
    content.issuer,
    sequence(time(content.notBeforeMs), time(content.notAfterMs)),
    content.subject,
    content.publicKey,
    der(contextTag(3, true), sequence(...extensions)),
  );
}

function extension(oid: string, critical: boolean, value: Uint8Array): Uint8Array {
  return sequence(objectId(oid), ...(critical ? [boolean(true)] : []), octetString(value));
}

/** Encodes name constraints that exclude the domains and all IP addresses. */
function nameConstraints(domains: readonly string[]): Uint8Array {
  const subtrees = [
    ...domains.map((domain) => der(contextTag(2, false), new TextEncoder().encode(domain))),
    // An address and a mask of zeros, for IPv4 and for IPv6.
    ...[8, 32].map((length) => der(contextTag(7, false), new Uint8Array(length))),
  ];
  return sequence(der(contextTag(1, true), ...subtrees.map((name) => sequence(name))));
}

/** Encodes the CertificationRequestInfo, which the key's owner signs. */
export function requestBody(
  subject: Uint8Array,
  publicKey: Uint8Array,
  dnsName?: string,
): Uint8Array {
  const version = unsignedInteger(Uint8Array.of(0));
  const attributes = dnsName === undefined ? [] : [nameRequest(dnsName)];
  return sequence(version, subject, publicKey, der(contextTag(0, true), ...attributes));
}

/** Encodes the attribute that requests a subject alternative name. */
function nameRequest(dnsName: string): Uint8Array {
  const names = sequence(der(contextTag(2, false), new TextEncoder().encode(dnsName)));
  const extensions = sequence(extension(OID.subjectAltName, false, names));
  return sequence(objectId(OID.extensionRequest), der(TAG.set, extensions));
}

/** Encodes a signed certificate or request. Both consist of a body, an algorithm and a signature. */
export function signed(body: Uint8Array, signature: Uint8Array): Uint8Array {
  return sequence(body, SIGNATURE_ALGORITHM, bitString(signature));
}

export type ParsedRequest = Readonly<{
  body: Uint8Array;
  publicKey: Uint8Array;
  signature: Uint8Array;
}>;

/**
 * Parses a certificate request. Only its key is used, because the cluster assigns the name and role. Throws RangeError
 * if the input is not a request with an ECDSA-SHA256 signature.
 */
export function parseRequest(bytes: Uint8Array): ParsedRequest {
  const [outer, ...rest] = readDer(bytes);
  if (outer?.tag !== TAG.sequence || rest.length > 0) throw notARequest();
  const [body, algorithm, signature] = readDer(outer.content);
  if (body?.tag !== TAG.sequence || signature?.tag !== TAG.bitString) throw notARequest();
  if (algorithm === undefined || !sameValue(algorithm.raw, SIGNATURE_ALGORITHM)) {
    throw new RangeError('the certificate request is not signed with ECDSA and SHA-256');
  }
  const publicKey = readDer(body.content)[2];
  if (publicKey?.tag !== TAG.sequence || signature.content[0] !== 0) throw notARequest();
  return { body: body.raw, publicKey: publicKey.raw, signature: signature.content.subarray(1) };
}

/** Returns the key bits of a SubjectPublicKeyInfo, from which key IDs are computed. */
export function keyBitsOf(publicKey: Uint8Array): Uint8Array {
  const [outer] = readDer(publicKey);
  const bits = outer === undefined ? undefined : readDer(outer.content)[1];
  if (bits?.tag !== TAG.bitString) throw new RangeError('cannot parse public key');
  return bits.content.subarray(1);
}

/** Returns the DER subject Name of a certificate. */
export function subjectOf(certificate: Uint8Array): Uint8Array {
  return bodyField(certificate, SUBJECT_FIELD);
}

/** Returns the DER SubjectPublicKeyInfo of a certificate. */
export function publicKeyOf(certificate: Uint8Array): Uint8Array {
  return bodyField(certificate, PUBLIC_KEY_FIELD);
}

/**
 * Returns the two values that identify a certificate to its CA, or undefined if it has no authority key ID. The serial
 * number keeps the leading zero of its encoding. Throws RangeError on malformed input.
 */
export function renewalIdentityOf(
  certificate: Uint8Array,
): Readonly<{ authorityKeyId: Uint8Array; serial: Uint8Array }> | undefined {
  const fields = bodyFields(certificate);
  const [extensions] = childrenOf(fields.find(({ tag }) => tag === contextTag(3, true)));
  const oid = objectId(OID.authorityKeyId);
  const parts = childrenOf(extensions)
    .map(childrenOf)
    .find(([id]) => id !== undefined && sameValue(id.raw, oid));
  const [value] = childrenOf(parts?.at(-1));
  const keyId = childrenOf(value).find(({ tag }) => tag === contextTag(0, false));
  const serial = fields[SERIAL_FIELD];
  return keyId && serial && { authorityKeyId: keyId.content, serial: serial.content };
}

/** Reports whether a private key in PKCS #8 format is an RSA key. Its algorithm follows two headers and the version. */
export function isRsaKey(key: Uint8Array): boolean {
  const oid = objectId(OID.rsaEncryption);
  return sameValue(key.subarray(RSA_ALGORITHM_OFFSET, RSA_ALGORITHM_OFFSET + oid.length), oid);
}

function childrenOf(node: DerNode | undefined): DerNode[] {
  return node === undefined ? [] : readDer(node.content);
}

function bodyFields(certificate: Uint8Array): DerNode[] {
  return childrenOf(childrenOf(readDer(certificate)[0])[0]);
}

function bodyField(certificate: Uint8Array, position: number): Uint8Array {
  const field = bodyFields(certificate)[position];
  if (field?.tag !== TAG.sequence) throw new RangeError('cannot parse certificate');
  return field.raw;
}

function notARequest(): RangeError {
  return new RangeError('cannot parse certificate request');
}
