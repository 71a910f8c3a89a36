// The lines of HAProxy's certificate lists, which follow from the tables `certificates`, `http2` and `settings`.

import { wildcardOf } from '../../../../shared/model/http/host-name.ts';
import type { Layout } from './layout.ts';
import type { Run } from './runtime-api.ts';
import type { Tables } from './tables.ts';

/** Starts the value in the table `certificates` if the certificate has an RSA key. */
export const RSA_PREFIX = 'rsa-';
/** The key of the default certificate's host name, in the table `settings` and in `Layout.loaded`. */
export const DEFAULT_CERTIFICATE = 'default-certificate';

/** A line has at most 2,048 words, and must fit into a command. */
const MAX_EXCLUSIONS = 1_000;
const MAX_EXCLUSION_BYTES = 14_000;

/** Returns the host name whose certificate is served if no other one matches, once that certificate is installed. */
export function defaultCertificateOf(tables: Tables): string | undefined {
  const host = tables.of('settings').get(DEFAULT_CERTIFICATE);
  return host !== undefined && tables.of('certificates').has(host) ? host : undefined;
}

/** Returns the names with RSA keys, by the wildcard that matches them. */
export function rsaNamesByWildcard(tables: Tables): Map<string | undefined, string[]> {
  const names = [...tables.of('certificates')].filter(
    ([host, value]) => value.startsWith(RSA_PREFIX) && !host.startsWith('*'),
  );
  return Map.groupBy(names.map(([host]) => host).sort(), wildcardOf);
}

/**
 * Returns the filters of a host name's line. HAProxy prefers a wildcard with an ECDSA key to an exact name with an RSA
 * key, unless the wildcard's own line excludes that name. Names that do not fit are left out.
 */
export function filtersOf(host: string, rsaNames: readonly string[] = []): string[] {
  const filters = [host];
  let bytes = 0;
  for (const name of rsaNames.slice(0, MAX_EXCLUSIONS)) {
    bytes += name.length + 2;
    if (bytes <= MAX_EXCLUSION_BYTES) filters.push(`!${name}`);
  }
  return filters;
}

/** Returns the host names of the certificates that serve an `h2c` route. */
export function http2CertificatesOf(tables: Tables): Set<string> {
  const certificates = tables.of('certificates');
  const hosts = [...tables.of('http2').keys()];
  return new Set(hosts.map((host) => (certificates.has(host) ? host : (wildcardOf(host) ?? host))));
}

/** Returns the words of a line after the path. The option offers HTTP/2 also where the listener does not. */
export function wordsOf(filters: readonly string[], offersHttp2: boolean): string[] {
  return [...(offersHttp2 ? ['[alpn h2,http/1.1]'] : []), ...filters];
}

/** Returns the contents of both lists, by path. */
export function certificateLists(layout: Layout, tables: Tables): [string, string][] {
  const rsaNames = rsaNamesByWildcard(tables);
  const http2 = http2CertificatesOf(tables);
  const lines = [...tables.of('certificates').keys()].map(
    (host) =>
      `${layout.certificate(host)} ${wordsOf(filtersOf(host, rsaNames.get(host)), http2.has(host)).join(' ')}\n`,
  );
  const fallback = defaultCertificateOf(tables);
  return [
    [layout.certificateList, lines.join('')],
    // The filter matches no name. Without one, HAProxy would serve the certificate for all names that it contains.
    [layout.defaultList, fallback === undefined ? '' : `${layout.certificate(fallback)} !*\n`],
  ];
}

/** Returns the options of a `bind` line. Without `strict-sni`, the first certificate is the default. */
export function certificateOptions(layout: Layout, hasDefault: boolean): string {
  const list = `crt-list ${layout.certificateList}`;
  return hasDefault ? `crt-list ${layout.defaultList} ${list}` : `${list} strict-sni`;
}

/** Adds a line to the worker's list, and returns HAProxy's output. */
export async function addLine(
  run: Run,
  layout: Layout,
  host: string,
  filters: readonly string[],
): Promise<string> {
  const line = `${layout.certificate(host)} ${filters.join(' ')}`;
  return (await run([`add ssl crt-list ${layout.certificateList} <<\n${line}\n`])).join('');
}

export type ListedLine = Readonly<{
  /** The path and the line number. */ id: string;
  filters: string;
}>;

/** Returns the lines of the worker's list, by the path of their certificate. */
export async function readLines(run: Run, layout: Layout): Promise<Map<string, ListedLine[]>> {
  const [output = ''] = await run([`show ssl crt-list -n ${layout.certificateList}`]);
  const lines = Array.from(
    output.matchAll(/^(\/\S+:\d+) (.*)$/gm),
    ([, id = '', filters = '']) => ({ id, filters: filters.trim() }),
  );
  return Map.groupBy(lines, ({ id }) => id.slice(0, id.lastIndexOf(':')));
}
