import { createPublicKey, X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import type { IncomingMessage } from 'node:http';
import { Agent, request } from 'node:https';
import { isIP } from 'node:net';
import { createSecureContext, getCACertificates } from 'node:tls';
import type { Clock } from '../../../shared/clock.ts';
import { isObject } from '../../../shared/codec.ts';
import { messageOf } from '../../../shared/errors.ts';
import type { ExternalCa } from '../../../shared/gen/shoal/v1/objects.ts';
import { jsonFields, textOf } from '../../../shared/json-fields.ts';
import type { IdentitySource } from '../../../shared/pki/identity.ts';
import {
  createKeyAndCsr,
  csrOfRoot,
  isIssuedByAny,
  signCsr,
  verifiedKeyOf,
} from '../../../shared/pki/io/x509.ts';
import { type CertificateHolder, organizationalUnit } from '../../../shared/pki/roles.ts';
import { redact } from '../../../shared/redact.ts';
import type { ExternalSigner } from '../../model/external-signer.ts';
import { precondition } from '../../model/refuse.ts';
import type { SigningRoot } from '../../model/trust.ts';

type Order = Readonly<{
  csrPem: string;
  /** Additional fields of the signing request. */
  fields: object;
  /** Returns why the signed certificate is unsuitable, or undefined if it is acceptable. */
  fault: (certificate: X509Certificate) => string | undefined;
}>;
type Subject = Readonly<{ CN: string; O: string; OU?: string }>;

/** Timeout per server, as in Swarm. It leaves a joining node enough time to try the next server. */
const ANSWER_MS = 5_000;
const ANSWER_MAX_CHARS = 1 << 20;
/** Minimum remaining validity. The dashboard renews its certificate only once a day. */
const LEAST_LIFE_MS = 47 * 3_600_000;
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
      leaf(csrPem, { CN: nodeId, O: clusterId, OU }, [OU, nodeId], [SERVER_AUTH, CLIENT_AUTH]),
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
      leaf(csrPem, { CN: names[0] ?? 'shoal', O: clusterId }, [...new Set(names)], [SERVER_AUTH]),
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
      fault: (certificate) =>
        certificate.ca && isIssuedByAny(sample, certificate.toString())
          ? undefined
          : 'cannot stand for the next root: the server needs a profile "CA" that signs authorities',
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

  async #sign(servers: readonly ExternalCa[], { csrPem, fields, fault }: Order): Promise<string> {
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
        const wrong = certificate.publicKey.equals(key)
          ? (this.#fault(certificate, server) ?? fault(certificate))
          : 'is for another key';
        if (wrong !== undefined) throw precondition(`the certificate that it signed ${wrong}`);
        this.#lastGoodUrl = server.url;
        return certificate.toString();
      } catch (error) {
        reasons.push(`external CA ${new URL(server.url).origin}: ${redact(messageOf(error), [])}`);
      }
    }
    throw precondition(reasons.join('; '));
  }

  #fault(certificate: X509Certificate, { certificatePem }: ExternalCa): string | undefined {
    const nowMs = this.#clock.now();
    if (!isIssuedByAny(certificate.toString(), certificatePem)) return 'was issued by another root';
    if (Date.parse(certificate.validFrom) > nowMs) return 'is not valid yet: check the clocks';
    return Date.parse(certificate.validTo) < nowMs + LEAST_LIFE_MS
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
        agent: new Agent({ secureContext: createSecureContext({ cert, key, ca }) }),
      };
    }
    return this.#tls.agent;
  }

  async #post({ url, certificatePem }: ExternalCa, body: object): Promise<X509Certificate> {
    const late = new AbortController();
    const { signal } = late;
    const sent = request(url, {
      method: 'POST',
      agent: this.#agentFor(certificatePem),
      signal,
      headers: { 'content-type': 'application/json' },
    });
    const timer = this.#clock.after(ANSWER_MS, () => late.abort());
    sent.on('error', () => undefined); // the awaits below report the error
    try {
      const [answer] = await once(sent.end(JSON.stringify(body)), 'response');
      return await certificateIn(answer);
    } catch (error) {
      throw signal.aborted ? precondition(`no answer within ${ANSWER_MS / 1_000} s`) : error;
    } finally {
      timer.cancel();
    }
  }
}

async function certificateIn(answer: IncomingMessage): Promise<X509Certificate> {
  let text = '';
  for await (const part of answer.setEncoding('utf8')) {
    text += part;
    if (text.length > ANSWER_MAX_CHARS) throw precondition('its answer is too long');
  }
  const { result } = jsonFields(text);
  const pem = isObject(result) ? textOf(result.certificate) : '';
  if (answer.statusCode !== 200 || pem === '')
    throw precondition(`status ${answer.statusCode}: ${text}`);
  return new X509Certificate(pem);
}

/**
 * Builds an order for a leaf certificate. Nodes write their own CSRs and a server may copy fields from them, so the
 * result must not contain additional names or privileges.
 */
function leaf(
  csrPem: string,
  subject: Subject,
  hosts: readonly string[],
  usages: readonly string[],
): Order {
  const { CN, ...name } = subject;
  return {
    csrPem,
    fields: { hosts, subject: { CN, names: [name] } },
    fault(certificate) {
      if (certificate.ca) return 'is that of an authority: use a profile without is_ca';
      const found = certificate.toLegacyObject().subject;
      if ((['CN', 'O', 'OU'] as const).some((part) => found[part] !== subject[part]))
        return 'has another subject than was asked for';
      const names = certificate.subjectAltName?.split(', ') ?? [];
      const has = (host: string) =>
        isIP(host) ? certificate.checkIP(host) : names.includes(`DNS:${host}`);
      if (names.length !== hosts.length || !hosts.every(has))
        return 'has other host names than were asked for';
      const isUsable = usages.every((usage) => certificate.keyUsage?.includes(usage));
      return isUsable ? undefined : 'needs the usages "server auth" and "client auth"';
    },
  };
}
