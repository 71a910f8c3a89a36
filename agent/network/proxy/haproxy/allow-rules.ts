import { bitsOf, parseCidr } from '../../../../shared/model/network/cidr.ts';
import type { Digest, RuleEffect } from './effect.ts';
import type { Layout } from './layout.ts';
import { field, found, has, reject } from './rule-syntax.ts';
import type { Entry } from './tables.ts';

export const ALLOW: RuleEffect = {
  kind: 'rules',
  // `Staging` adds the list's entries, because they can be too many for one step.
  encode: ({ allow }, { digest }) =>
    allow.length === 0 ? undefined : { value: allowListId(allow, digest) },
  rules: { guard: allowListRules },
};

/** Routes with the same ranges share one list. */
export function allowListId(ranges: readonly string[], digest: Digest): string {
  return digest(`allow ${JSON.stringify(ranges)}`);
}

export function allowListEntries(list: string, ranges: readonly string[]): Entry[] {
  return ranges.flatMap(addressPrefixesOf).map((prefix) => ['allowed', `${list}/${prefix}`, '1']);
}

function allowListRules(layout: Layout): string[] {
  const key = `%[${field('allow')}]/%[var(txn.client),hex,length]/%[var(txn.client),hex]`;
  return [
    `http-request set-var-fmt(txn.address) ${key} if ${has('allow')}`,
    `${reject(403, 'Your address is not allowed to use this route.')} if ${has('allow')} !${found(`var(txn.address),map_beg(${layout.map('allowed')})`)}`,
  ];
}

/**
 * Returns the prefixes that the addresses of a range have in the form DIGITS/HEX. As strings, the ranges of all routes
 * fit into one map.
 */
function addressPrefixesOf(range: string): string[] {
  const cidr = parseCidr(range);
  if (cidr === undefined) return [];
  const width = bitsOf(cidr.family) / 4;
  const digits = Math.ceil(cidr.prefix / 4);
  const step = 1n << BigInt(4 * (width - digits));
  return Array.from({ length: 2 ** (4 * digits - cidr.prefix) }, (_, index) => {
    const hex = (cidr.base + BigInt(index) * step).toString(16).padStart(width, '0');
    return `${width}/${hex.slice(0, digits).toUpperCase()}`;
  });
}
