import { isIP, type Socket } from 'node:net';
import {
  checkServerIdentity,
  connect,
  createSecureContext,
  getCACertificates,
  type PeerCertificate,
  type SecureContext,
} from 'node:tls';
import { ShoalError } from '../../../../shared/errors.ts';
import { lruCache } from '../../../../shared/lru-cache.ts';
import type { Credentials } from '../credentials.ts';

/** Size of the context cache. A context holds all parsed roots, and a cluster uses only a few distinct ones. */
const MAX_CONTEXTS = 16;
const contexts = lruCache<SecureContext>(MAX_CONTEXTS);

export type TlsOptions = Readonly<{
  secureContext: SecureContext;
  servername: string;
  checkServerIdentity: (host: string, certificate: PeerCertificate) => Error | undefined;
}>;

/**
 * Returns the TLS options for a connection. The server's certificate must match `serverName`, regardless of the dialled
 * address. `ca` holds PEM root certificates and defaults to the system's. `certificate` holds an optional PEM client
 * certificate and private key. Throws ShoalError `invalid-argument` if either is malformed.
 */
export function tlsOptions(
  serverName: string,
  { ca, certificate }: Pick<Credentials, 'ca' | 'certificate'>,
): TlsOptions {
  return {
    secureContext: certificate === '' ? cachedContext(ca) : clientContext(ca, certificate),
    // SNI does not allow IP addresses.
    servername: isIP(serverName) === 0 ? serverName : '',
    checkServerIdentity: (_, certificate) => checkServerIdentity(serverName, certificate),
  };
}

/** Starts a TLS session inside a tunnel. The returned socket reports a failed handshake as an error event. */
export function tlsOver(tunnel: Socket, options: TlsOptions | undefined): Socket {
  if (options === undefined) return tunnel;
  return connect({ ...options, socket: tunnel }).once('close', () => tunnel.destroy());
}

function cachedContext(ca: string): SecureContext {
  const cached = contexts.get(ca);
  if (cached !== undefined) return cached;
  const context = createSecureContext({ ca: rootsOf(ca) });
  contexts.set(ca, context);
  return context;
}

/** Creates an uncached context, because the private key must not outlive its connection. */
function clientContext(ca: string, certificate: string): SecureContext {
  try {
    return createSecureContext({ ca: rootsOf(ca), cert: certificate, key: certificate });
  } catch (error) {
    const message =
      'certificate_secret must name a secret with a PEM certificate and its unencrypted private key';
    throw new ShoalError('invalid-argument', message, { cause: error });
  }
}

function rootsOf(ca: string): string | string[] {
  return ca === '' ? systemRoots() : requireCertificate(ca);
}

/** Returns the system's root certificates, or those bundled with Node.js on a minimal system that has none. */
function systemRoots(): string[] {
  const roots = getCACertificates('system');
  return roots.length > 0 ? roots : getCACertificates('bundled');
}

function requireCertificate(ca: string): string {
  if (!ca.includes('-----BEGIN CERTIFICATE-----')) {
    throw new ShoalError('invalid-argument', 'ca_secret must name a secret with a PEM certificate');
  }
  return ca;
}
