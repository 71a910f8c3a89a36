import test from 'ava';
import { advertiseAddress } from '../../../cli/provision/address.ts';

const PUBLIC = '203.0.113.2';
const MANAGER = '203.0.113.1';

/** The first of `addresses` receives the SSH connection, and the last is the source of the route to the manager. */
const CASES: readonly (readonly [
  title: string,
  addresses: readonly string[],
  dialed: string,
  manager: string | undefined,
  expected: string | undefined,
])[] = [
  ['a public address', [PUBLIC], PUBLIC, undefined, PUBLIC],
  ['the dialed one of several addresses', [PUBLIC, '10.0.0.2'], PUBLIC, undefined, PUBLIC],
  ['a dialed private address', ['10.0.0.2', PUBLIC], '10.0.0.2', undefined, '10.0.0.2'],
  ['the public side of one-to-one NAT', ['10.0.3.2'], PUBLIC, undefined, PUBLIC],
  ['the same when joining', ['10.0.3.2'], PUBLIC, MANAGER, PUBLIC],
  ['the same for a manager at another site', ['10.0.3.2'], PUBLIC, '10.0.1.1', PUBLIC],
  ["the manager's subnet behind one NAT", ['10.0.3.2'], PUBLIC, '10.0.3.1', '10.0.3.2'],
  ["the manager's private network", [PUBLIC, '10.7.0.2'], PUBLIC, '10.0.0.1', '10.7.0.2'],
  ['a public address for a public manager', [PUBLIC, '10.0.0.2'], PUBLIC, MANAGER, PUBLIC],
  ['the same over a VPN', ['100.64.0.2', PUBLIC], '100.64.0.2', MANAGER, PUBLIC],
  ['the own address behind a forwarded port', ['10.0.5.4'], `${PUBLIC}:2204`, MANAGER, '10.0.5.4'],
  ['the own address behind an SSH proxy', [PUBLIC], '198.51.100.7', undefined, PUBLIC],
  ['the own address behind a jump host', ['10.0.0.2'], '', undefined, '10.0.0.2'],
  ['no loopback address', ['127.0.0.1', '10.0.2.15'], '127.0.0.1', undefined, '10.0.2.15'],
  ['IPv4 for a login over IPv6', ['2001:db8::2', PUBLIC], '', undefined, PUBLIC],
  ['nothing without IPv4', ['2001:db8::2'], '', undefined, undefined],
];

for (const [title, addresses, dialed, manager, expected] of CASES) {
  test(`advertiseAddress() chooses ${title}`, (t) => {
    const ssh = { client: '198.51.100.9', server: addresses[0] ?? '', port: 22 };
    const facts = {
      addresses,
      ssh,
      routeSource: addresses.at(-1) ?? '',
      isRouteOnLink: manager === '10.0.3.1',
    };
    const [address = '', port = 22] = dialed.split(':');
    t.is(advertiseAddress(facts, { address, port: Number(port) }, manager), expected);
  });
}

test('advertiseAddress() prefers a measurement to the route', (t) => {
  const choose = (isRouteOnLink: boolean, isShared: boolean) => {
    const own = '172.31.47.2';
    const ssh = { client: '198.51.100.9', server: own, port: 22 };
    const facts = { addresses: [own], ssh, routeSource: own, isRouteOnLink };
    return advertiseAddress(facts, { address: PUBLIC, port: 22 }, '172.31.0.1', isShared);
  };
  t.is(choose(false, true), '172.31.47.2');
  t.is(choose(true, false), PUBLIC);
});
