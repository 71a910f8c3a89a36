import test from 'ava';
import {
  currentAdvertiseAddress,
  resolveAdvertised,
} from '../../../../agent/cluster/node/address.ts';
import { splitHostPort } from '../../../../shared/model/network/host-port.ts';

const SPLIT: readonly [string, string, number][] = [
  ['', '', 2377],
  ['10.0.0.1', '10.0.0.1', 2377],
  ['10.0.0.1:99', '10.0.0.1', 99],
  ['eth0', 'eth0', 2377],
  ['eth0:99', 'eth0', 99],
  [':99', '', 99],
  ['[fd00::1]:99', 'fd00::1', 99],
  ['[fd00::1]', 'fd00::1', 2377],
  ['fd00::1', 'fd00::1', 2377],
];
for (const [text, host, port] of SPLIT) {
  test(`splitHostPort() reads "${text}"`, (t) => {
    t.deepEqual(splitHostPort(text, 2377), { host, port });
  });
}
for (const text of ['10.0.0.1:0', '10.0.0.1:70000', 'a:b', '[fd00::1]x']) {
  test(`splitHostPort() rejects "${text}"`, (t) => {
    t.throws(() => splitHostPort(text, 2377), { message: /invalid address/ });
  });
}

const LO = { name: 'lo', address: '127.0.0.1', internal: true };
const ETH0 = { name: 'eth0', address: '10.0.0.1', internal: false };
const ETH1 = { name: 'eth1', address: '10.0.1.1', internal: false };

test('resolveAdvertised() accepts an address or interface name, and defaults to the only address', (t) => {
  t.is(resolveAdvertised('', [LO, ETH0]), '10.0.0.1');
  t.is(resolveAdvertised('192.0.2.7', [LO, ETH0]), '192.0.2.7');
  t.is(resolveAdvertised('eth1', [LO, ETH0, ETH1]), '10.0.1.1');
});

test('resolveAdvertised() rejects an ambiguous choice and an unknown address or interface', (t) => {
  t.throws(() => resolveAdvertised('', [LO, ETH0, ETH1]), {
    message: /multiple addresses .*--advertise-addr/,
  });
  t.throws(() => resolveAdvertised('', [LO]), { message: /--advertise-addr/ });
  t.throws(() => resolveAdvertised('eth9', [LO, ETH0]), { message: /"eth9" is neither/ });
});

const HOST = [
  { name: 'lo', address: '127.0.0.1', internal: true },
  { name: 'eth0', address: '10.0.0.9', internal: false },
];
const MOVES: readonly [
  string,
  recorded: string,
  found: { asked: string; flag: string } | undefined,
  flag: string,
  now: string,
][] = [
  ['keeps an unchanged address', '10.0.0.9', { asked: '', flag: '' }, '', '10.0.0.9'],
  ['follows a change of the only address', '10.0.0.1', { asked: '', flag: '' }, '', '10.0.0.9'],
  [
    'follows the interface from the request',
    '10.0.0.1',
    { asked: 'eth0', flag: '' },
    '',
    '10.0.0.9',
  ],
  [
    'follows the interface from the flag',
    '10.0.0.1',
    { asked: '', flag: 'eth0' },
    'eth0',
    '10.0.0.9',
  ],
  [
    'keeps the address from the request',
    '192.0.2.1',
    { asked: '192.0.2.1', flag: '' },
    '',
    '192.0.2.1',
  ],
  [
    'keeps the address from the flag',
    '192.0.2.1',
    { asked: '', flag: '192.0.2.1' },
    '192.0.2.1',
    '192.0.2.1',
  ],
  [
    'uses a changed flag',
    '10.0.0.1',
    { asked: '10.0.0.1', flag: '10.0.0.1' },
    '10.0.0.7',
    '10.0.0.7',
  ],
  ['uses a newly set flag', '10.0.0.1', { asked: '', flag: '' }, 'eth0', '10.0.0.9'],
  [
    'keeps the saved address if its origin was not recorded',
    '10.0.0.1',
    undefined,
    '10.0.0.7',
    '10.0.0.1',
  ],
];
for (const [title, recorded, found, flag, now] of MOVES) {
  test(`currentAdvertiseAddress() ${title}`, (t) => {
    t.is(currentAdvertiseAddress(recorded, found, flag, HOST), now);
  });
}

test('currentAdvertiseAddress() does not guess among several addresses', (t) => {
  const two = [...HOST, { name: 'eth1', address: '10.1.0.9', internal: false }];
  t.throws(() => currentAdvertiseAddress('10.0.0.1', { asked: '', flag: '' }, '', two), {
    message: /--advertise-addr/,
  });
});
