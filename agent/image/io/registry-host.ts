import { lookup } from 'node:dns/promises';
import { cidrContains, parseCidr, parseIp } from '../../../shared/model/network/cidr.ts';
import type { ProxySettings } from '../../../shared/model/network/http-proxy.ts';
import { HttpClient, type HttpOptions } from '../../host/http/io/http.ts';
import { isLoopback, registryName } from '../registry-names.ts';
import type { RegistryAuth } from '../types.ts';
import type { Throttling } from './throttling.ts';
import { certificatesFor } from './trust.ts';

export type RegistryOptions = Readonly<{
  /**
   * Hosts (with port) and subnets for which plain HTTP and untrusted certificates are allowed. Loopback addresses are
   * always allowed.
   */
  insecure?: readonly string[];
  /** Maps a registry's domain to the mirror URLs to try first, such as `https://mirror.example`. */
  mirrors?: Readonly<Record<string, readonly string[]>>;
  proxies?: ProxySettings;
  /** Directories with the layout of Docker's certs.d. */
  certificates?: readonly string[];
  /** Whether only the CA certificates in those directories are used. */
  omitsClientCertificates?: boolean;
  /** Returns the host's credentials for a registry, or undefined if it has none. */
  credentials?: (host: string) => Promise<RegistryAuth | undefined>;
  limits?: HttpOptions['limits'];
  throttling?: Throttling | undefined;
}>;

/** The base URLs and HTTP client for a registry. An insecure registry has an http URL after its https URL. */
export type RegistryHost = Readonly<{
  name: string;
  bases: readonly string[];
  http: HttpClient;
  throttling: Throttling | undefined;
}>;

/** Returns options that send neither the logins of the host's credential helpers nor its client certificates. */
export function withoutHostCredentials({
  credentials: _,
  ...options
}: RegistryOptions): RegistryOptions {
  return { ...options, omitsClientCertificates: true };
}

/**
 * Returns the connection settings for a registry. Certificates are read on each call, so changes take effect without a
 * restart.
 */
export async function registryHost(
  host: string,
  options: RegistryOptions,
  scheme?: string,
): Promise<RegistryHost> {
  const insecure = await isInsecure(host, options.insecure ?? []);
  const found = await certificatesFor(host, options.certificates ?? []);
  const { cert: _cert, key: _key, ...authorities } = found;
  const certificates = options.omitsClientCertificates ? authorities : found;
  const { proxies, limits, throttling } = options;
  const http = new HttpClient({
    tls: { ...certificates, ...(insecure && { rejectUnauthorized: false }) },
    ...(proxies && { proxies }),
    ...(limits && { limits }),
  });
  const schemes = scheme ? [scheme] : insecure ? ['https:', 'http:'] : ['https:'];
  return { name: host, bases: schemes.map((each) => `${each}//${host}`), http, throttling };
}

async function isInsecure(host: string, allowed: readonly string[]): Promise<boolean> {
  if (isLoopback(host) || allowed.includes(host)) return true;
  const subnets = allowed.flatMap((entry) => parseCidr(entry) ?? []);
  if (subnets.length === 0 || host === registryName('docker.io')) return false;
  const name = host.replace(/:\d+$/, '').replace(/^\[|\]$/g, '');
  const addresses =
    parseIp(name) !== undefined
      ? [name]
      : await lookup(name, { all: true }).then(
          (found) => found.map(({ address }) => address),
          () => [], // The next request to the registry reports the DNS error.
        );
  return addresses.some((address) => {
    const ip = parseIp(address);
    return ip !== undefined && subnets.some((subnet) => cidrContains(subnet, ip));
  });
}
