import test from 'ava';
import { linkOf } from '../../../../agent/network/floating/link.ts';

const ADDRESSES: Readonly<Record<string, string[]>> = {
  eth0: ['198.51.100.2', '203.0.113.2', 'fe80::2', '2001:db8::10'],
  eth1: ['203.0.0.2'],
  docker0: ['203.0.113.1'],
};
const find = (address: string, ...routes: object[]) =>
  linkOf(address, routes, (name) => ADDRESSES[name] ?? []);
const DEFAULT = { dst: 'default', gateway: '198.51.100.1', dev: 'eth0' };

test('linkOf() returns the most specific direct route, with an own address of its network', (t) => {
  const routes = [
    DEFAULT,
    { dst: '203.0.0.0/16', dev: 'eth1' },
    { dst: '203.0.113.0/24', dev: 'eth0' },
  ];
  t.deepEqual(find('203.0.113.10', ...routes), {
    name: 'eth0',
    ownAddress: '203.0.113.2',
    gateway: '198.51.100.1',
  });
  t.deepEqual(find('203.0.113.10', ...routes.slice(0, 2)), {
    name: 'eth1',
    ownAddress: '203.0.0.2',
    gateway: '',
  });
});

test('linkOf() never returns the floating address as the own one', (t) => {
  t.is(find('2001:db8::10', { dst: '2001:db8::/64', dev: 'eth0' })?.ownAddress, 'fe80::2');
});

test("linkOf() ignores routes through a gateway, and Shoal's own links", (t) => {
  const routes = [
    { ...DEFAULT, dst: '203.0.113.0/24' },
    { dst: '203.0.113.0/24', dev: 'sw-g0' },
  ];
  t.is(find('203.0.113.10', DEFAULT, ...routes), undefined);
});

test('linkOf() rejects the network address and the broadcast address of the link', (t) => {
  const onLink = (address: string, dst: string) => find(address, { dst, dev: 'eth0' });
  t.throws(() => onLink('203.0.113.0', '203.0.113.0/24'), { message: /the network address of/ });
  t.throws(() => onLink('203.0.113.255', '203.0.113.0/24'), { message: /the broadcast address/ });
  t.throws(() => onLink('2001:db8::', '2001:db8::/64'), { message: /the network address of/ });
  t.truthy(onLink('203.0.113.0', '203.0.112.0/23'));
  t.truthy(onLink('203.0.113.3', '203.0.113.2/31'));
  t.truthy(onLink('2001:db8::ff', '2001:db8::/120'));
  // A range that is only routed to the link reserves no address.
  t.truthy(onLink('203.0.113.15', '203.0.113.8/29'));
});
