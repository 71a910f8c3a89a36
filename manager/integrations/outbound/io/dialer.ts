import type { Clock } from '../../../../shared/clock.ts';
import { messageOf, ShoalError } from '../../../../shared/errors.ts';
import type { SourceAuth } from '../../../../shared/gen/shoal/v1/autoscale.ts';
import { joinHostPort } from '../../../../shared/model/network/host-port.ts';
import type { Address } from '../../../../shared/net/address.ts';
import { isOutsideError } from '../../../../shared/reasons/outside.ts';
import { redact } from '../../../../shared/text/redact.ts';
import { secretData } from '../../../model/secret-data.ts';
import { isDrill } from '../../../model/volumes/drill.ts';
import type { ReadView } from '../../../store/types.ts';
import {
  type Credentials,
  credentialsOf,
  type SecretLookup,
  secretsToRedact,
} from '../credentials.ts';
import { resolveAddress, type ServiceLookup } from '../resolve.ts';
import { DnsCache } from './dns-cache.ts';
import type { Destination } from './task-port.ts';

export type DialerDeps = Readonly<{
  services: ServiceLookup;
  secret: SecretLookup;
  dns: DnsCache;
  /** Whether the cluster is a drill, which connects only to its own services. */
  isDrill?: () => boolean;
}>;

/** Returns lookups that read the current services and secrets from the store on each use. */
export function dialerDeps(
  store: Pick<ReadView, 'get' | 'all' | 'byName' | 'cluster'>,
  clock: Clock,
): DialerDeps {
  return {
    services: {
      byId: (id) => store.get('service', id),
      byName: (name) => store.byName('service', name),
      all: () => store.all('service'),
    },
    secret: (name) => secretData(store, name),
    dns: new DnsCache(clock),
    isDrill: () => isDrill(store),
  };
}

/** Looks up the credentials and the address of an external system, and describes failures without their secrets. */
export class Dialer {
  readonly #deps: DialerDeps;
  readonly #serviceId: string;

  /** Short service names are looked up first in the stack of the service `serviceId`, if one is given. */
  constructor(deps: DialerDeps, serviceId = '') {
    this.#deps = deps;
    this.#serviceId = serviceId;
  }

  /** Returns the current credentials. Throws ShoalError `not-found` if a secret is missing. */
  credentials(auth: SourceAuth | undefined): Credentials {
    return credentialsOf(auth, this.#deps.secret);
  }

  /**
   * Resolves an address to the host and port to dial. If a server has returned the address, `referredBy` is that
   * server. Rejects with ShoalError `unavailable`.
   */
  async resolve(address: Address, _referredBy?: Address): Promise<Destination> {
    const resolution = resolveAddress(this.#deps.services, this.#serviceId, address);
    if (resolution.kind === 'published') {
      return { host: '127.0.0.1', port: resolution.port, serverName: address.host };
    }
    if (this.#deps.isDrill?.()) {
      throw new ShoalError('unavailable', 'not contacted, because this cluster is a drill');
    }
    const host = await this.#deps.dns.addressOf(address.host);
    return { host, port: address.port, serverName: address.host };
  }

  /**
   * Returns a user-facing error with the address, the redacted message and, for a service that managers cannot reach, a
   * hint. The cause is omitted because it may hold secrets. `caAdvice` explains how to trust a certificate authority.
   */
  errorFor(
    error: unknown,
    address: Address,
    credentials: Credentials | undefined,
    caAdvice = 'set ca-secret to a secret with the CA certificate',
  ): ShoalError {
    const message = redact(
      describeDialError(error, caAdvice),
      credentials === undefined ? [] : secretsToRedact(credentials),
    );
    const hint = this.hintFor(address);
    const server = joinHostPort(address.host, address.port);
    return new ShoalError('unavailable', `${server}: ${message}${hint ? ` (${hint})` : ''}`);
  }

  /** Explains why the service that an address names is not used. */
  protected hintFor(address: Address): string | undefined {
    const resolution = resolveAddress(this.#deps.services, this.#serviceId, address);
    return resolution.kind === 'host' ? resolution.hint : undefined;
  }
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
function describeDialError(error: unknown, caAdvice: string): string {
  const message = messageOf(error);
  const code = error instanceof Error && 'code' in error ? String(error.code) : '';
  if (isOutsideError('not-tls', message)) return 'the server does not use TLS on this port';
  // Node.js's own message would suggest a Node.js command-line flag.
  if (UNTRUSTED.has(code)) {
    return `the server's certificate is signed by an unknown authority: ${caAdvice}`;
  }
  if (message !== '') return message;
  return code === '' ? 'unknown error' : code;
}
