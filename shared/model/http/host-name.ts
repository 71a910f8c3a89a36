const MAX_NAME_LENGTH = 253;
const DNS_LABEL = /^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$/;
/** Letters, digits, dots and dashes, and any non-ASCII character, which the URL parser converts or rejects. */
const UNICODE_NAME = /^[-.a-z0-9\u00a1-\uffff]+$/i;
const WILDCARD = '*.';

/**
 * Returns a host name in lowercase ASCII and without a trailing dot, or undefined if the name is invalid.
 * Internationalized names are converted to Punycode. A wildcard needs a parent domain with at least two labels.
 */
export function normalizeHost(text: string): string | undefined {
  const prefix = isWildcard(text) ? WILDCARD : '';
  const given = text.slice(prefix.length);
  if (given.length > 4 * MAX_NAME_LENGTH || !UNICODE_NAME.test(given)) return undefined;
  if (!URL.canParse(`http://${given}`)) return undefined;
  const name = new URL(`http://${given}`).hostname.replace(/\.$/, '');
  const labels = name.split('.');
  const isValid =
    prefix.length + name.length <= MAX_NAME_LENGTH &&
    labels.every((label) => DNS_LABEL.test(label)) &&
    // A name whose last label is a number is an IP address.
    !/^\d+$/.test(labels.at(-1) ?? '') &&
    (prefix === '' || labels.length >= 2);
  return isValid ? prefix + name : undefined;
}

export function isWildcard(host: string): boolean {
  return host.startsWith(WILDCARD);
}

/** Returns the wildcard that matches a host name, such as `*.example.com` for `a.example.com`, or the wildcard itself. */
export function wildcardOf(host: string): string | undefined {
  const dot = host.indexOf('.');
  return dot < 0 ? undefined : `*${host.slice(dot)}`;
}
