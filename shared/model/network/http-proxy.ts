import { cidrContains, parseCidr, parseIp } from './cidr.ts';

/** The values of HTTP_PROXY, HTTPS_PROXY and NO_PROXY. An empty string means unset. */
export type ProxySettings = Readonly<{ http: string; https: string; except: string }>;

export const NO_PROXIES: ProxySettings = { http: '', https: '', except: '' };

/** Reads the proxy variables. As in dockerd, the uppercase names take precedence. */
export function proxiesOfEnvironment(
  env: Readonly<Record<string, string | undefined>>,
): ProxySettings {
  const value = (name: string) => env[name] || env[name.toLowerCase()] || '';
  return { http: value('HTTP_PROXY'), https: value('HTTPS_PROXY'), except: value('NO_PROXY') };
}

/**
 * Returns the proxy for a URL, or undefined for a direct connection. It follows Go's rules, so settings written for
 * dockerd behave the same.
 */
export function proxyFor(url: URL, settings: ProxySettings): string | undefined {
  const proxy = url.protocol === 'https:' ? settings.https : settings.http;
  if (proxy === '' || isExcepted(url, settings.except)) return undefined;
  return proxy.includes('://') ? proxy : `http://${proxy}`;
}

/** Masks the user name and password in a proxy URL, for `docker info` and logs. */
export function withoutCredentials(proxy: string): string {
  return proxy.replace(/^([a-z0-9]+:\/\/)?[^@/]*@/i, '$1xxxxx:xxxxx@');
}

/**
 * Reports whether NO_PROXY matches a URL. An entry can be a domain (including subdomains), `.domain` (subdomains only),
 * an address, a subnet or `*`. Domains and addresses can have a port.
 */
function isExcepted(url: URL, except: string): boolean {
  const host = url.hostname.replace(/^\[|\]$/g, '').replace(/\.$/, '');
  const port = url.port || (url.protocol === 'https:' ? '443' : '80');
  const ip = parseIp(host);
  if (host === 'localhost' || host === '::1' || (ip && host.startsWith('127.'))) return true;
  return except.split(',').some((item) => {
    const entry = item.trim().toLowerCase();
    if (entry === '*') return true;
    const subnet = parseCidr(entry);
    if (subnet !== undefined) return ip !== undefined && cidrContains(subnet, ip);
    const [, bracketed, plain = entry, wantedPort] =
      /^(?:\[(.+)\]|([^:]*))(?::(\d+))?$/.exec(entry) ?? [];
    const name = bracketed ?? plain;
    if (name === '' || (wantedPort !== undefined && wantedPort !== port)) return false;
    const address = parseIp(name);
    if (address !== undefined) return address.family === ip?.family && address.value === ip.value;
    const suffix = name.replace(/^\*(?=\.)/, '');
    return suffix.startsWith('.') ? host.endsWith(suffix) : isBelow(host, suffix);
  });
}

function isBelow(host: string, domain: string): boolean {
  return host === domain || host.endsWith(`.${domain}`);
}
