import test from 'ava';
import { parseDump } from '../../../../agent/network/kernel/conntrack.ts';
import { attribute, message, NLA_NESTED } from '../../../../agent/network/kernel/netlink.ts';
import { parseSockets } from '../../../../agent/network/kernel/tcp-sockets.ts';
import { parseIp } from '../../../../shared/model/network/cidr.ts';
import fc from '../../../support/properties.ts';

const [TCP, UDP] = [6, 17];
const octets = (address: string) => address.split('.').map(Number);
const tuple = (type: number, protocol: number, source: string, destination: string) =>
  attribute(NLA_NESTED | type, [
    ...attribute(NLA_NESTED | 1, [
      ...attribute(1, octets(source)),
      ...attribute(2, octets(destination)),
    ]),
    ...attribute(NLA_NESTED | 2, attribute(1, [protocol])),
  ]);
const entry = (protocol: number, source: string, destination: string, server = destination) =>
  message(0x100, 0, [
    2,
    0,
    0,
    0,
    ...tuple(1, protocol, source, destination),
    ...tuple(2, protocol, server, source),
  ]);

test('parseDump() returns the protocol and the translated destination of each connection', (t) => {
  const dump = [
    ...entry(UDP, '192.0.2.9', '192.0.2.1', '10.0.0.5'),
    ...entry(TCP, '192.0.2.1', '10.0.0.6'),
    ...message(3, 0, [0, 0, 0, 0]),
  ];
  const { items, isDone } = parseDump(Uint8Array.from(dump));
  t.true(isDone);
  t.like(items, [
    { isUdp: true, reply: { source: parseIp('10.0.0.5') } },
    { isTcp: true, reply: { source: parseIp('10.0.0.6') } },
  ]);
});

test('parseDump() terminates on a damaged message and returns at most its one entry', (t) => {
  const whole = entry(TCP, '192.0.2.1', '10.0.0.5');
  const damage = fc.array(fc.tuple(fc.nat(whole.length - 1), fc.nat(255)), { maxLength: 4 });
  fc.assert(
    fc.property(damage, fc.nat(whole.length), (changes, length) => {
      const bytes = Uint8Array.from(whole);
      for (const [at, value] of changes) bytes[at] = value;
      t.true(parseDump(bytes.subarray(0, length)).items.length <= 1);
    }),
  );
});

test('parseSockets() accepts any bytes', (t) => {
  fc.assert(
    fc.property(fc.uint8Array({ maxLength: 80 }), fc.nat(100), (body, length) => {
      const bytes = Uint8Array.from(message(20, 0, [...body])).subarray(0, length);
      t.true(parseSockets(bytes).items.length <= 1);
    }),
  );
});
