import { routeUrl } from '../shared/dashboard/route-text.ts';

/** A host name and path of an HTTP route. `url` is undefined for a wildcard, and if the proxies' port is unknown. */
export type Address = Readonly<{ text: string; url: string | undefined }>;

export function addressesOf(
  hosts: readonly string[],
  path: string,
  httpsPort: number | undefined,
): Address[] {
  return hosts.map((host) => ({
    text: path === '/' ? host : `${host}${path}`,
    url:
      httpsPort === undefined || host.includes('*') ? undefined : routeUrl(host, path, httpsPort),
  }));
}

/** Returns the strings by which a search finds addresses. A URL that is copied from a browser ends with a slash. */
export function searchTextsOf(addresses: readonly Address[]): string[] {
  return addresses.flatMap(({ text, url }) => (url === undefined ? text : [text, `${url}/`]));
}
