// Netlink messages that connect port 53 of 127.0.0.11 with the DNS server's sockets in a container. They are encoded here because
// running `nft` would add a process to every container start. Netlink headers use the host's byte order, which is little-endian on
// all supported architectures. The numbers are from <linux/netlink.h> and <linux/netfilter/nf_tables.h>.

import {
  attribute,
  type Bytes,
  bigEndian,
  integer,
  message,
  NLA_NESTED,
} from '../kernel/netlink.ts';
import { CONTAINER_NAMESERVER } from '../model/names.ts';

export type ListenerPorts = Readonly<{ udp: number; tcp: number }>;

const TABLE = 'shoal_dns';
const DNS_PORT = 53;
const ADDRESS: Bytes = CONTAINER_NAMESERVER.split('.').map(Number);

const FLAG = { create: 0x400, append: 0x800 };
const AF_INET = 2;
const NFTABLES = 10;
const BATCH = { begin: 16, end: 17 };
const COMMAND = { newTable: 0, getTable: 1, newChain: 3, newRule: 6, deleteRule: 8 };
const REGISTER = 1;
const HEADER = { network: 1, transport: 2 };
const PROTOCOLS = [
  { name: 'udp', number: 17, checksumOffset: 6 },
  { name: 'tcp', number: 6, checksumOffset: 16 },
] as const;

/**
 * Queries are rewritten after all other input chains, and responses before all other output chains. The container's own firewall
 * and connection tracking therefore see only port 53.
 */
const QUERIES = { name: 'queries', hook: 1, priority: 2e9, addressOffset: 16, portOffset: 2 };
const RESPONSES = { name: 'responses', hook: 3, priority: -2e9, addressOffset: 12, portOffset: 0 };

/**
 * Returns an nftables transaction that creates or replaces these rules, and the same rules for TCP:
 *
 *     input:  ip daddr 127.0.0.11 udp dport 53 udp dport set PORT
 *     output: ip saddr 127.0.0.11 udp sport PORT udp sport set 53
 *
 * The server does not bind port 53, so the container can bind it. Unlike NAT, these rules do not enable connection tracking.
 */
export function redirectTransaction(ports: ListenerPorts): Uint8Array {
  const table = attribute(1, cString(TABLE));
  const chains = [QUERIES, RESPONSES].flatMap(({ name, hook, priority }) =>
    nftMessage(COMMAND.newChain, FLAG.create, [
      table,
      attribute(3, cString(name)),
      nestedAttribute(4, [integer(1, hook), integer(2, priority)]),
      attribute(7, cString('filter')),
    ]),
  );
  const rules = PROTOCOLS.flatMap((protocol) => [
    ...rewriteRule(QUERIES, protocol, DNS_PORT, ports[protocol.name]),
    ...rewriteRule(RESPONSES, protocol, ports[protocol.name], DNS_PORT),
  ]);
  const batchHeader = [0, 0, ...bigEndian(NFTABLES, 2)];
  return Uint8Array.from([
    ...message(BATCH.begin, 0, batchHeader),
    ...nftMessage(COMMAND.newTable, FLAG.create, [table]),
    ...chains,
    ...nftMessage(COMMAND.deleteRule, 0, [table]),
    ...rules,
    ...message(BATCH.end, 0, batchHeader),
  ]);
}

/** Returns a request that fails with ENOENT if the table of `redirectTransaction` does not exist. */
export function tableRequest(): Uint8Array {
  return Uint8Array.from(nftMessage(COMMAND.getTable, 0, [attribute(1, cString(TABLE))]));
}

function rewriteRule(
  { name, addressOffset, portOffset }: typeof QUERIES,
  { number, checksumOffset }: (typeof PROTOCOLS)[number],
  from: number,
  to: number,
): Bytes {
  const [layer4Protocol, internetChecksum] = [16, 1];
  const port = field(HEADER.transport, portOffset, 2);
  const expressions = [
    expression('payload', [integer(1, REGISTER), ...field(HEADER.network, addressOffset, 4)]),
    equals(ADDRESS),
    expression('meta', [integer(1, REGISTER), integer(2, layer4Protocol)]),
    equals([number]),
    expression('payload', [integer(1, REGISTER), ...port]),
    equals(bigEndian(from, 2)),
    expression('immediate', [
      integer(1, REGISTER),
      nestedAttribute(2, [attribute(1, bigEndian(to, 2))]),
    ]),
    expression('payload', [
      ...port,
      integer(5, REGISTER),
      integer(6, internetChecksum),
      integer(7, checksumOffset),
    ]),
  ];
  return nftMessage(COMMAND.newRule, FLAG.create | FLAG.append, [
    attribute(1, cString(TABLE)),
    attribute(2, cString(name)),
    nestedAttribute(4, expressions),
  ]);
}

function field(header: number, offset: number, length: number): Bytes[] {
  return [integer(2, header), integer(3, offset), integer(4, length)];
}

function equals(value: Bytes): Bytes {
  return expression('cmp', [
    integer(1, REGISTER),
    integer(2, 0),
    nestedAttribute(3, [attribute(1, value)]),
  ]);
}

function expression(name: string, attributes: readonly Bytes[]): Bytes {
  return nestedAttribute(1, [attribute(1, cString(name)), nestedAttribute(2, attributes)]);
}

function nftMessage(command: number, flags: number, attributes: readonly Bytes[]): Bytes {
  return message((NFTABLES << 8) | command, flags, [AF_INET, 0, 0, 0].concat(...attributes));
}

function nestedAttribute(type: number, attributes: readonly Bytes[]): Bytes {
  return attribute(NLA_NESTED | type, attributes.flat());
}

function cString(text: string): Bytes {
  return [...new TextEncoder().encode(text), 0];
}
