import { createPublicKey, X509Certificate } from 'node:crypto';
import type { Agent } from 'node:http';
import { isIP } from 'node:net';
import { createSecureContext, getCACertificates } from 'node:tls';
import type { Clock } from '../../../../shared/clock.ts';
import { messageOf } from '../../../../shared/errors.ts';
import type { ExternalCa } from '../../../../shared/gen/shoal/v1/objects.ts';
import { createAgent, fetchText, withDeadline } from '../../../../shared/io/http-request.ts';
import { asString, isObject, jsonFields } from '../../../../shared/json/fields.ts';
import type { IdentitySource } from '../../../../shared/pki/identity.ts';
import {
  createKeyAndCsr,
  csrOfRoot,
  isIssuedByAny,
  signCsr,
  verifiedKeyOf,
} from '../../../../shared/pki/io/x509.ts';
import { type CertificateHolder, organizationalUnit } from '../../../../shared/pki/roles.ts';
import { redact } from '../../../../shared/text/redact.ts';
import { precondition } from '../../../model/errors.ts';
import type { ExternalSigner } from '../../../model/nodes/external-signer.ts';
import type { SigningRoot } from '../../../model/nodes/trust.ts';

type SigningRequest = Readonly<{
  csrPem: string;
  /** Additional fields of the signing request. */
  fields: object;
  /** Returns why the signed certificate is unsuitable, or undefined if it is acceptable. */
  validate: (certificate: X509Certificate) => string | undefined;
}>;
type Subject = Readonly<{ CN: string; O: string; OU?: string }>;

/** Timeout per server, as in Swarm. It leaves a joining node enough time to try the next server. */
const TIMEOUT_MS = 5_000;
const MAX_RESPONSE_BYTES = 1 << 20;
/**
 * Minimum remaining validity of a certificate from an external CA. The dashboard renews its certificate only once a
 * day.
 */
const MIN_VALIDITY_MS = 47 * 3_600_000;
const SERVER_AUTH = '1.3.6.1.5.5.7.3.1';
const CLIENT_AUTH = '1.3.6.1.5.5.7.3.2';

/** Signs through CFSSL's `sign` API, authenticating with the manager's certificate. Every response is validated. */
export class CfsslSigner implements ExternalSigner {
  readonly #identity: IdentitySource;
  readonly #clock: Clock;
  /** The server to try first, so that a dead server does not use up the deadline of every renewal. */
  #lastGoodUrl = '';
  #tls: Readonly<{ cert: string; rootPem: string; agent: Agent }> | undefined;

  constructor(identity: IdentitySource, clock: Clock) {
    this.#identity = identity;
    this.#clock = clock;
  }

  signNode(
    servers: readonly ExternalCa[],
    csrPem: string,
    { nodeId, role, clusterId }: CertificateHolder,
  ): Promise<string> {
    const OU = organizationalUnit(role);
    return this.#sign(
      servers,
      leafRequest(
        csrPem,
        { CN: nodeId, O: clusterId, OU },
        [OU, nodeId],
        [SERVER_AUTH, CLIENT_AUTH],
      ),
    );
  }

  signServer(
    servers: readonly ExternalCa[],
    csrPem: string,
    names: readonly string[],
    clusterId: string,
  ): Promise<string> {
    return this.#sign(
      servers,
      leafRequest(
        csrPem,
        { CN: names[0] ?? 'shoal', O: clusterId },
        [...new Set(names)],
        [SERVER_AUTH],
      ),
    );
  }

  crossSign(servers: readonly ExternalCa[], next: SigningRoot): Promise<string> {
    const sample = signCsr({
      ...this.#trialHolder(),
      csrPem: createKeyAndCsr().csrPem,
      caCertificatePem: next.certificatePem,
      caKeyPem: next.keyPem,
      validityMs: 0,
      nowMs: this.#clock.now(),
    });
    return this.#sign(servers, {
      csrPem: csrOfRoot(next),
      fields: { profile: 'CA' },
      validate: (certificate) =>
        certificate.ca && isIssuedByAny(sample, certificate.toString())
          ? undefined
          : 'is not a valid cross-signed certificate for the new root: the server needs a profile "CA" that signs CA certificates',
    });
  }

  async check(server: ExternalCa, issuerPem: string): Promise<void> {
    const sample = await this.signNode([server], createKeyAndCsr().csrPem, this.#trialHolder());
    if (isIssuedByAny(sample, issuerPem)) return;
    throw precondition(
      'the CA certificate cannot be cross-signed: its subject key identifier must be the SHA-1 of its key',
    );
  }

  #trialHolder(): CertificateHolder {
    return { ...this.#identity.current().holder, nodeId: 'trial', role: 'worker' };
  }

  async #sign(
    servers: readonly ExternalCa[],
    { csrPem, fields, validate }: SigningRequest,
  ): Promise<string> {
    const key = createPublicKey({
      key: Buffer.from(verifiedKeyOf(csrPem)),
      format: 'der',
      type: 'spki',
    });
    const rank = ({ url }: ExternalCa): number => (url === this.#lastGoodUrl ? 0 : 1);
    const reasons: string[] = [];
    for (const server of servers.toSorted((a, b) => rank(a) - rank(b))) {
      try {
        const { profile, label } = server.options;
        const certificate = await this.#post(server, {
          certificate_request: csrPem,
          profile,
          label,
          ...fields,
        });
        const problem = certificate.publicKey.equals(key)
          ? (this.#validate(certificate, server) ?? validate(certificate))
          : 'has a different public key';
        if (problem !== undefined) throw precondition(`the signed certificate ${problem}`);
        this.#lastGoodUrl = server.url;
        return certificate.toString();
      } catch (error) {
        reasons.push(`external CA ${new URL(server.url).origin}: ${redact(messageOf(error), [])}`);
      }
    }
    throw precondition(reasons.join('; '));
  }

  #validate(certificate: X509Certificate, { certificatePem }: ExternalCa): string | undefined {
    const nowMs = this.#clock.now();
    if (!isIssuedByAny(certificate.toString(), certificatePem))
      return 'was issued by a different root CA';
    if (Date.parse(certificate.validFrom) > nowMs) return 'is not valid yet: check the clocks';
    return Date.parse(certificate.validTo) < nowMs + MIN_VALIDITY_MS
      ? 'expires too soon: set an expiry of 48h or more'
      : undefined;
  }

  /** Returns a cached agent. Parsing the system's roots per request would block the manager while all nodes renew. */
  #agentFor(rootPem: string): Agent {
    const { certificatePem: cert, keyPem: key } = this.#identity.current();
    if (this.#tls?.cert !== cert || this.#tls.rootPem !== rootPem) {
      const ca = [...new Set([rootPem, ...getCACertificates('system')])];
      this.#tls = {
        cert,
        rootPem,
        agent: createAgent(true, { secureContext: createSecureContext({ cert, key, ca }) }),
      };
    }
    return this.#tls.agent;
  }

  async #post({ url, certificatePem }: ExternalCa, body: object): Promise<X509Certificate> {
    const request = {
      url: new URL(url),
      secure: true,
      agent: this.#agentFor(certificatePem),
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify(body),
    };
    const { status, text } = await withDeadline(this.#clock, TIMEOUT_MS, (signal) =>
      fetchText({ ...request, signal }, MAX_RESPONSE_BYTES),
    );
    const { result } = jsonFields(text);
    const pem = isObject(result) ? asString(result.certificate) : '';
    if (status !== 200 || pem === '') throw precondition(`status ${status}: ${text}`);
    return new X509Certificate(pem);
  }
}

/**
 * Builds a signing request for a leaf certificate. Nodes write their own CSRs and a CA server may copy fields from a
 * CSR, so the signed certificate is checked for additional names and privileges.
 */
function leafRequest(
  csrPem: string,
  subject: Subject,
  hosts: readonly string[],
  usages: readonly string[],
): SigningRequest {
  const { CN, ...name } = subject;
  return {
    csrPem,
    fields: { hosts, subject: { CN, names: [name] } },
    validate(certificate) {
      if (certificate.ca) return 'is a CA certificate: use a profile without is_ca';
      const found = certificate.toLegacyObject().subject;
      if ((['CN', 'O', 'OU'] as const).some((part) => found[part] !== subject[part]))
        return 'does not have the requested subject';
      const names = certificate.subjectAltName?.split(', ') ?? [];
      const has = (host: string) =>
        isIP(host) ? certificate.checkIP(host) : names.includes(`DNS:${host}`);
      if (names.length !== hosts.length || !hosts.every(has))
        return 'does not have the requested host names';
      const isUsable = usages.every((usage) => certificate.keyUsage?.includes(usage));
      return isUsable ? undefined : 'needs the usages "server auth" and "client auth"';
    },
  };
}
