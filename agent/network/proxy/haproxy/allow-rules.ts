import { bitsOf, parseCidr } from '../../../../shared/model/network/cidr.ts';
import type { RuleEffect } from './effect.ts';
import type { Layout } from './layout.ts';
import { field, found, has, reject } from './rule-syntax.ts';

export const ALLOW: RuleEffect = {
  kind: 'rules',
  encode({ allow }, { owner, digest }) {
    if (allow.length === 0) return undefined;
    const list = digest(`${owner} ${allow}`);
    const prefixes = allow.flatMap(addressPrefixesOf);
    return {
      value: list,
      entries: prefixes.map((prefix) => ['allowed', `${list}/${prefix}`, '1']),
    };
  },
  rules: { guard: allowListRules },
};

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
