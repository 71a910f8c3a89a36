// Netlink messages that detect changes to a namespace without parsing its state. The numbers are from
// <linux/rtnetlink.h>, <linux/if_link.h>, <linux/neighbour.h> and <linux/netfilter/nf_tables.h>.
import { aligned, HEADER_BYTES, message, NLA_NESTED, NLM_F_DUMP, NLMSG_DONE } from './netlink.ts';

/** One kind of object that the kernel can list. */
export type RoutingDump = Readonly<{
  type: number;
  family: number;
  /** Size of the fixed structure that precedes the attributes of a request or reply. */
  structBytes: number;
  /** Reports whether an attribute changes without a configuration change, as statistics and timestamps do. */
  isVolatile: (attribute: number) => boolean;
}>;

const ALL_FAMILIES = 0;
const AF_BRIDGE = 7;
const LINK = { address: 1, name: 3, mtu: 4, master: 10, info: 18 };
const LINK_SETTINGS = new Set(Object.values(LINK));
const IFA_CACHEINFO = 6;
const RTA_CACHEINFO = 12;
const NDA_CACHEINFO = 3;
const NFT_GET_GENERATION = 0xa10;
const NFGENMSG_BYTES = 4;
const PORT_ID_OFFSET = 12;

export const ROUTING_DUMPS: Readonly<Record<string, RoutingDump>> = {
  links: {
    type: 18,
    family: ALL_FAMILIES,
    structBytes: 16,
    isVolatile: (a) => !LINK_SETTINGS.has(a),
  },
  addresses: {
    type: 22,
    family: ALL_FAMILIES,
    structBytes: 8,
    isVolatile: (a) => a === IFA_CACHEINFO,
  },
  routes: {
    type: 26,
    family: ALL_FAMILIES,
    structBytes: 12,
    isVolatile: (a) => a === RTA_CACHEINFO,
  },
  neighbors: {
    type: 30,
    family: ALL_FAMILIES,
    structBytes: 12,
    isVolatile: (a) => a === NDA_CACHEINFO,
  },
  'FDB entries': {
    type: 30,
    family: AF_BRIDGE,
    structBytes: 12,
    isVolatile: (a) => a === NDA_CACHEINFO,
  },
  rules: { type: 34, family: ALL_FAMILIES, structBytes: 12, isVolatile: () => false },
  'forwarding settings': {
    type: 82,
    family: ALL_FAMILIES,
    structBytes: 4,
    isVolatile: () => false,
  },
};

export function routingDumpRequest({ type, family, structBytes }: RoutingDump): Uint8Array {
  const struct = [family, ...new Array<number>(structBytes - 1).fill(0)];
  return Uint8Array.from(message(type, NLM_F_DUMP, struct));
}

/**
 * Overwrites the volatile parts of one datagram of a dump with zeros, so that the same configuration always gives the
 * same bytes. Returns true if the datagram is the last one.
 */
export function clearVolatile(datagram: Uint8Array, dump: RoutingDump): boolean {
  const view = new DataView(datagram.buffer, datagram.byteOffset, datagram.byteLength);
  for (let start = 0; start + HEADER_BYTES <= datagram.length; ) {
    const end = start + Math.max(HEADER_BYTES, view.getUint32(start, true));
    view.setUint32(start + PORT_ID_OFFSET, 0);
    if (view.getUint16(start + 4, true) === NLMSG_DONE) return true;
    for (let at = start + HEADER_BYTES + dump.structBytes; at + 4 <= end; ) {
      const next = at + aligned(Math.max(4, view.getUint16(at, true)));
      const attribute = view.getUint16(at + 2, true) & ~NLA_NESTED;
      if (dump.isVolatile(attribute)) datagram.fill(0, at, Math.min(next, end));
      at = next;
    }
    start = aligned(end);
  }
  return false;
}

/** Returns a request for the ruleset generation, which the kernel increments for each nftables transaction. */
export function generationRequest(): Uint8Array {
  return Uint8Array.from(message(NFT_GET_GENERATION, 0, [0, 0, 0, 0]));
}

/** Parses the reply to `generationRequest`, whose first attribute is the generation. */
export function parseGeneration(reply: Uint8Array): number {
  const view = new DataView(reply.buffer, reply.byteOffset, reply.byteLength);
  return view.getUint32(HEADER_BYTES + NFGENMSG_BYTES + 4);
}
