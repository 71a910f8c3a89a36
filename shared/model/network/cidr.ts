/** An IPv4 or IPv6 address as a number of 32 or 128 bits. */
export type IpAddress = Readonly<{ family: 4 | 6; value: bigint }>;
/** A subnet. `address` is the address as written, and `base` is that address with the host bits cleared. */
export type Cidr = Readonly<{
  family: 4 | 6;
  prefix: number;
  base: bigint;
  address: bigint;
}>;

const DOT = '.'.charCodeAt(0);
const ZERO = '0'.charCodeAt(0);

export function bitsOf(family: 4 | 6): number {
  return family === 4 ? 32 : 128;
}

/**
 * Parses an address such as 10.1.2.3 or fd00::1, or returns undefined. An embedded IPv4 suffix is supported, but a zone
 * is not.
 */
export function parseIp(text: string): IpAddress | undefined {
  if (text.includes(':')) return parseIpv6(text);
  const value = parseIpv4(text);
  return value === undefined ? undefined : { family: 4, value };
}

/** Parses a subnet such as 10.1.0.0/24 or fd00::/64, or returns undefined. */
export function parseCidr(text: string): Cidr | undefined {
  const slash = text.indexOf('/');
  if (slash < 0) return undefined;
  const ip = parseIp(text.slice(0, slash));
  const length = text.slice(slash + 1);
  if (ip === undefined || !/^(0|[1-9]\d{0,2})$/.test(length)) return undefined;
  const prefix = Number(length);
  if (prefix > bitsOf(ip.family)) return undefined;
  return { family: ip.family, prefix, base: maskBase(ip, prefix), address: ip.value };
}

/** Strips the prefix length, so that `10.1.2.3/24` becomes `10.1.2.3`. */
export function withoutPrefix(cidr: string): string {
  const slash = cidr.indexOf('/');
  return slash < 0 ? cidr : cidr.slice(0, slash);
}

export function cidrContains(cidr: Cidr, ip: IpAddress): boolean {
  return cidr.family === ip.family && maskBase(ip, cidr.prefix) === cidr.base;
}

export function cidrsOverlap(a: Cidr, b: Cidr): boolean {
  const [wide, narrow] = a.prefix <= b.prefix ? [a, b] : [b, a];
  return cidrContains(wide, { family: narrow.family, value: narrow.base });
}

/** Formats an address in dotted decimal for IPv4, or in the canonical RFC 5952 form for IPv6. */
export function formatIp({ family, value }: IpAddress): string {
  return family === 4 ? formatIpv4(value) : formatIpv6(value);
}

/** Formats a subnet with its host bits cleared, such as `10.1.0.0/24`. */
export function formatCidr(cidr: Pick<Cidr, 'family' | 'prefix' | 'base'>): string {
  return `${formatIp({ family: cidr.family, value: cidr.base })}/${cidr.prefix}`;
}

function maskBase(ip: IpAddress, prefix: number): bigint {
  const hostBits = BigInt(bitsOf(ip.family) - prefix);
  return (ip.value >> hostBits) << hostBits;
}

function parseIpv4(text: string): bigint | undefined {
  let value = 0;
  let octets = 0;
  let octet = -1;
  for (let at = 0; at <= text.length; at++) {
    const code = at < text.length ? text.charCodeAt(at) : DOT;
    if (code === DOT) {
      if (octet < 0 || ++octets > 4) return undefined;
      value = value * 256 + octet;
      octet = -1;
      continue;
    }
    // Reject leading zeros. Some parsers read them as octal, which would make the address ambiguous.
    if (code < ZERO || code > ZERO + 9 || octet === 0) return undefined;
    octet = Math.max(octet, 0) * 10 + code - ZERO;
    if (octet > 255) return undefined;
  }
  return octets === 4 ? BigInt(value) : undefined;
}

function parseIpv6(text: string): IpAddress | undefined {
  const halves = text.split('::');
  if (halves.length > 2) return undefined;
  const head = groupsOf(halves[0] ?? '', halves.length === 1);
  const tail = groupsOf(halves[1] ?? '', true);
  if (head === undefined || tail === undefined) return undefined;
  const missing = 8 - head.length - tail.length;
  if (halves.length === 1 ? missing !== 0 : missing < 1) return undefined;
  const zeros = new Array<bigint>(missing).fill(0n);
  const value = [...head, ...zeros, ...tail].reduce((sum, group) => (sum << 16n) | group, 0n);
  return { family: 6, value };
}

/** Parses the 16-bit groups on one side of `::`. An IPv4 address is allowed only at the end of the whole address. */
function groupsOf(side: string, endsAddress: boolean): bigint[] | undefined {
  if (side === '') return [];
  const groups: bigint[] = [];
  const parts = side.split(':');
  for (const [i, part] of parts.entries()) {
    if (endsAddress && i === parts.length - 1 && part.includes('.')) {
      const ipv4 = parseIpv4(part);
      if (ipv4 === undefined) return undefined;
      groups.push(ipv4 >> 16n, ipv4 & 0xffffn);
    } else if (/^[0-9a-fA-F]{1,4}$/.test(part)) {
      groups.push(BigInt(`0x${part}`));
    } else {
      return undefined;
    }
  }
  return groups;
}

function formatIpv4(value: bigint): string {
  const bits = Number(BigInt.asUintN(32, value));
  return `${bits >>> 24}.${(bits >>> 16) & 0xff}.${(bits >>> 8) & 0xff}.${bits & 0xff}`;
}

function formatIpv6(value: bigint): string {
  const groups = Array.from({ length: 8 }, (_, i) =>
    ((value >> BigInt(112 - 16 * i)) & 0xffffn).toString(16),
  );
  let best = { start: -1, length: 1 }; // A single zero group is not compressed.
  for (let start = 0; start < 8; start++) {
    let length = 0;
    while (groups[start + length] === '0') length += 1;
    if (length > best.length) best = { start, length };
  }
  if (best.start < 0) return groups.join(':');
  const head = groups.slice(0, best.start).join(':');
  return `${head}::${groups.slice(best.start + best.length).join(':')}`;
}

/** Reports whether two subnets in CIDR notation overlap. An invalid subnet overlaps nothing. */
export function subnetsOverlap(a: string, b: string): boolean {
  const [first, second] = [parseCidr(a), parseCidr(b)];
  return first !== undefined && second !== undefined && cidrsOverlap(first, second);
}
