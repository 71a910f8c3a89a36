import test from 'ava';
import {
  type Ending,
  endingOf,
  filtersFor,
} from '../../../../agent/network/connections/endings.ts';
import type { Connection } from '../../../../agent/network/kernel/conntrack.ts';
import type { IpAddress } from '../../../../shared/model/network/cidr.ts';

const ip = (value: number, family: 4 | 6 = 4): IpAddress => ({ family, value: BigInt(value) });
const setOf = (...addresses: IpAddress[]) => new Map(addresses.map((each) => [each.value, each]));
const [LIVE, GONE, AVOIDED, VIP] = [ip(1), ip(2), ip(3), ip(9)];
const [FROM_HOST, OUTBOUND, FROM_PEER] = [1, 2, 0x0a00_0002];

// biome-ignore format: a table
const CASES: [string, IpAddress[], Partial<Connection> & { isIngress?: true }, Ending | undefined][] = [
  ['through a VIP to a gone task', [LIVE, VIP, GONE], {}, 'client'],
  ['that its client has half-closed', [LIVE, GONE, GONE], { state: 'closing' }, 'client'],
  ['that has closed', [LIVE, VIP, GONE], { state: 'closed' }, undefined],
  ['from a gone task', [GONE, VIP, LIVE], {}, 'server'],
  ['to an avoided task', [LIVE, VIP, AVOIDED], {}, undefined],
  ['from an avoided task', [AVOIDED, VIP, LIVE], {}, undefined],
  ['attempt through a VIP to an avoided task', [LIVE, VIP, AVOIDED], { state: 'connecting' }, 'rebalance'],
  ['attempt through a VIP to a gone task', [LIVE, VIP, GONE], { state: 'connecting' }, 'rebalance'],
  ['attempt to the address of a gone task', [LIVE, GONE, GONE], { state: 'connecting' }, 'client'],
  ['through a published port', [LIVE, VIP, GONE], { mark: FROM_HOST, isIngress: true }, 'outside'],
  ['that another host has forwarded', [LIVE, GONE, GONE], { mark: FROM_PEER, isIngress: true }, undefined],
  ['from a visitor with the address of a gone task', [GONE, VIP, LIVE], { mark: FROM_HOST }, undefined],
  ['from such a visitor of another host', [GONE, LIVE, LIVE], { mark: FROM_PEER, isIngress: true }, undefined],
  ['to an outside server with that address', [LIVE, GONE, GONE], { mark: OUTBOUND, isIngress: true }, undefined],
];

for (const [what, [client = LIVE, dialed = LIVE, server = LIVE], fields, expected] of CASES) {
  test(`a connection ${what}: ${expected ?? 'stays'}`, (t) => {
    const tuple = (source: IpAddress, destination: IpAddress) => ({
      source,
      destination,
      sourcePort: 1,
      destinationPort: 1,
    });
    const connection: Connection = {
      isTcp: true,
      isUdp: false,
      state: 'established',
      mark: 0,
      key: [],
      original: tuple(client, dialed),
      reply: tuple(server, client),
      ...fields,
    };
    const losses = {
      isIngress: fields.isIngress ?? false,
      gone: setOf(GONE),
      avoided: setOf(AVOIDED),
    };
    t.is(endingOf(connection, losses), expected);
  });
}

for (const [what, isIngress, gone, entries, expected] of [
  ['no address', false, [], 1, []],
  ['an empty namespace', false, [GONE], 0, []],
  ['one server', true, [GONE], 1, ['server']],
  ['a small table', false, [GONE, ip(7, 6)], 100, ['all']],
  ['a large table', false, [GONE, ip(7, 6)], 10_000, ['client', 'server', 'ipv6']],
  ['many addresses', false, Array.from({ length: 50 }, (_, n) => ip(n)), 100_000, ['all']],
] as const) {
  test(`the listings for ${what}`, (t) => {
    const filters = filtersFor({ isIngress, gone: setOf(...gone), avoided: setOf() }, entries);
    t.deepEqual(
      filters.map(({ kind }) => kind),
      [...expected],
    );
  });
}
