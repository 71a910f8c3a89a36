import { isIP } from 'node:net';
import {
  checkServerIdentity,
  createSecureContext,
  getCACertificates,
  type PeerCertificate,
  type SecureContext,
} from 'node:tls';
import { ShoalError } from '../../../shared/errors.ts';
import type { Credentials } from '../credentials.ts';

/** Size of the context cache. A context holds all parsed roots, and sources use only a few distinct ones. */
const MAX_CONTEXTS = 16;
const contexts = new Map<string, SecureContext>();

export type SourceTls = Readonly<{
  secureContext: SecureContext;
  servername: string;
  checkServerIdentity: (host: string, certificate: PeerCertificate) => Error | undefined;
}>;

/**
 * Returns the TLS options for a source. The server's certificate must match `serverName`, regardless of the dialled
 * address. `ca` holds PEM root certificates and defaults to the system's. `certificate` holds an optional PEM client
 * certificate and private key. Throws ShoalError `invalid-argument` if either is malformed.
 */
export function tlsOptions(
  serverName: string,
  { ca, certificate }: Pick<Credentials, 'ca' | 'certificate'>,
): SourceTls {
  return {
    secureContext: certificate === '' ? contextOf(ca) : contextWith(ca, certificate),
    // SNI does not allow IP addresses.
    servername: isIP(serverName) === 0 ? serverName : '',
    checkServerIdentity: (_, certificate) => checkServerIdentity(serverName, certificate),
  };
}

function contextOf(ca: string): SecureContext {
  const known = contexts.get(ca);
  if (known !== undefined) return known;
  const made = createSecureContext({ ca: rootsOf(ca) });
  const [oldest] = contexts.keys();
  if (contexts.size >= MAX_CONTEXTS && oldest !== undefined) contexts.delete(oldest);
  contexts.set(ca, made);
  return made;
}

/** Creates an uncached context, because the private key must not outlive its connection. */
function contextWith(ca: string, certificate: string): SecureContext {
  try {
    return createSecureContext({ ca: rootsOf(ca), cert: certificate, key: certificate });
  } catch (error) {
    const message =
      'the secret of certificate_secret holds no PEM certificate with its private key (without a passphrase)';
    throw new ShoalError('invalid-argument', message, { cause: error });
  }
}

function rootsOf(ca: string): string | string[] {
  return ca === '' ? machineRoots() : onlyCertificates(ca);
}

/** Returns the system's root certificates, or those bundled with Node.js on a minimal system that has none. */
function machineRoots(): string[] {
  const roots = getCACertificates('system');
  return roots.length > 0 ? roots : getCACertificates('bundled');
}

function onlyCertificates(ca: string): string {
  if (!ca.includes('-----BEGIN CERTIFICATE-----')) {
    throw new ShoalError('invalid-argument', 'the secret of ca_secret holds no PEM certificate');
  }
  return ca;
}
