// The layout of `TopicFrame.records` is described in README.md. Each record starts with one byte that holds its type in
// the low three bits and its flags in the other bits.

export const RECORD_TYPE_MASK = 0b111;

export const RecordType = {
  REMOVED_KEY: 0,
  REMOVED_ID: 1,
  NETWORK: 2,
  VIP: 3,
  HOST: 4,
  ENDPOINT: 5,
  ENDPOINT_STATE: 6,
} as const;

export const RecordFlag = {
  READY: 1 << 3,
  STARTING: 1 << 4,
  /** The node is given by its abbreviation among the hosts. */
  SHORT_NODE: 1 << 5,
  /** The address is a string, because it is not an IPv4 address in canonical form. */
  LITERAL_ADDRESS: 1 << 6,
  /** The names and the IPv6 address of the endpoint follow. */
  DETAILS: 1 << 7,
} as const;

const OCTET = '(25[0-5]|2[0-4]\\d|1\\d\\d|[1-9]?\\d)';
const CANONICAL_IPV4 = new RegExp(`^${OCTET}\\.${OCTET}\\.${OCTET}\\.${OCTET}$`);

/** Returns an IPv4 address as a number, or undefined if `unpackAddress` would not restore the same string. */
export function packAddress(address: string): number | undefined {
  const match = CANONICAL_IPV4.exec(address);
  if (match === null) return undefined;
  return (
    ((Number(match[1]) * 256 + Number(match[2])) * 256 + Number(match[3])) * 256 + Number(match[4])
  );
}

export function unpackAddress(value: number): string {
  return `${value >>> 24}.${(value >>> 16) & 0xff}.${(value >>> 8) & 0xff}.${value & 0xff}`;
}
