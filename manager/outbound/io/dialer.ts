import { createHmac, randomBytes } from 'node:crypto';
import type { Clock } from '../../../shared/clock.ts';
import { messageOf, ShoalError } from '../../../shared/errors.ts';
import type { SourceAuth } from '../../../shared/gen/shoal/v1/autoscale.ts';
import { joinHostPort } from '../../../shared/model/network/host-port.ts';
import { redact } from '../../../shared/redact.ts';
import type { Address, Dial } from '../../model/address.ts';
import { secretData } from '../../model/secret-data.ts';
import type { ReadView } from '../../store/types.ts';
import { type Credentials, credentialsOf, hiddenOf, type SecretLookup } from '../credentials.ts';
import { resolveAddress, type ServiceLookup } from '../resolve.ts';
import { Names } from './dns-cache.ts';

export type AccessDeps = Readonly<{
  services: ServiceLookup;
  secret: SecretLookup;
  names: Names;
}>;

/** Returns lookups that read the current services and secrets from the store on each use. */
export function accessDeps(
  store: Pick<ReadView, 'get' | 'all' | 'byName'>,
  clock: Clock,
): AccessDeps {
  return {
    services: {
      byId: (id) => store.get('service', id),
      byName: (name) => store.byName('service', name),
      all: () => store.all('service'),
    },
    secret: (name) => secretData(store, name),
    names: new Names(clock),
  };
}

/** A per-process salt, so that fingerprints reveal nothing outside this process. */
const salt = randomBytes(16);

/** Provides credentials and address resolution for the metrics of one service. */
export class Access {
  readonly #deps: AccessDeps;
  readonly #serviceId: string;

  constructor(deps: AccessDeps, serviceId: string) {
    this.#deps = deps;
    this.#serviceId = serviceId;
  }

  /** Returns the current credentials. Throws ShoalError `not-found` if a secret is missing. */
  credentials(auth: SourceAuth | undefined): Credentials {
    return credentialsOf(auth, this.#deps.secret);
  }

  /** Resolves an address to the host and port to dial. Rejects with ShoalError `unavailable`. */
  async dial(address: Address): Promise<Dial> {
    const resolution = resolveAddress(this.#deps.services, this.#serviceId, address);
    if (resolution.kind === 'published') {
      return { host: '127.0.0.1', port: resolution.port, serverName: address.host };
    }
    const host = await this.#deps.names.addressOf(address.host);
    return { host, port: address.port, serverName: address.host };
  }

  /** Returns a hint on why an address may be unreachable, or an empty string. */
  hintFor(address: Address): string {
    const resolution = resolveAddress(this.#deps.services, this.#serviceId, address);
    return resolution.kind === 'host' ? (resolution.hint ?? '') : '';
  }
}

/** Hashes connection parameters into a pool key, so that the pool does not have to keep credentials. */
export function fingerprint(...parts: readonly (string | number | boolean)[]): string {
  return createHmac('sha256', salt).update(JSON.stringify(parts)).digest('base64');
}

/**
 * Builds a user-facing error with the address and the redacted message. The cause is omitted because it may hold
 * secrets.
 */
export function sourceError(
  error: unknown,
  where: Address,
  credentials: Credentials | undefined,
  hint: string,
): ShoalError {
  const hidden = credentials === undefined ? [] : hiddenOf(credentials);
  const said = redact(textOf(error), hidden);
  const more = hint === '' ? '' : ` (${hint})`;
  return new ShoalError('unavailable', `${joinHostPort(where.host, where.port)}: ${said}${more}`);
}

/** OpenSSL's error codes for a certificate from an unknown certificate authority. */
const UNTRUSTED = new Set([
  'DEPTH_ZERO_SELF_SIGNED_CERT',
  'SELF_SIGNED_CERT_IN_CHAIN',
  'UNABLE_TO_GET_ISSUER_CERT',
  'UNABLE_TO_GET_ISSUER_CERT_LOCALLY',
  'UNABLE_TO_VERIFY_LEAF_SIGNATURE',
]);

/** Returns an error's message, or its code if it has none, as happens when a socket has tried several addresses. */
function textOf(error: unknown): string {
  const message = messageOf(error);
  const code = error instanceof Error && 'code' in error ? String(error.code) : '';
  if (message.includes('wrong version number')) return 'the server speaks no TLS on this port';
  // Node.js's own message would suggest a Node.js command-line flag.
  if (UNTRUSTED.has(code)) {
    return 'nobody trusted here vouches for its certificate: name a secret with that of its CA (ca-secret)';
  }
  if (message !== '') return message;
  return code === '' ? 'it failed' : code;
}
