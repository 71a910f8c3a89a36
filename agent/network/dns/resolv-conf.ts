import { parseIp } from '../../../shared/model/network/cidr.ts';

export type ResolvConf = Readonly<{
  nameservers: readonly string[];
  search: readonly string[];
  options: readonly string[];
}>;

/** Parses a resolv.conf as the C libraries do: invalid addresses are ignored, and the last `search` or `domain` line wins. */
export function parseResolvConf(text: string): ResolvConf {
  const [nameservers, options]: [string[], string[]] = [[], []];
  let search: string[] = [];
  for (const line of text.split('\n')) {
    const [keyword, ...words] = line
      .replace(/[#;].*/, '')
      .trim()
      .split(/\s+/);
    if (keyword === 'nameserver') nameservers.push(...words.slice(0, 1).filter(isAddress));
    else if (keyword === 'options') options.push(...words);
    else if (keyword === 'search' || keyword === 'domain') search = words;
  }
  return { nameservers, search, options };
}

export function formatResolvConf({ nameservers, search, options }: ResolvConf): string {
  return [
    ...nameservers.map((server) => `nameserver ${server}\n`),
    search.length > 0 ? `search ${search.join(' ')}\n` : '',
    options.length > 0 ? `options ${options.join(' ')}\n` : '',
  ].join('');
}

/** Reports whether a server's address refers to the machine that queries it. Linux treats the unspecified address that way too. */
export function isLoopbackServer(address: string): boolean {
  const ip = parseIp(address);
  if (ip === undefined) return false;
  return ip.family === 4 ? ip.value >> 24n === 127n || ip.value === 0n : ip.value <= 1n;
}

/** An IPv6 address can have a zone, as in fe80::1%eth0. */
function isAddress(word: string): boolean {
  return parseIp(word.replace(/%.*/, '')) !== undefined;
}
