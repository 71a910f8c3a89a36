import test from 'ava';
import { IPV4, IPV6 } from '../../../../agent/network/model/family.ts';
import { assignNatIndexes, natAddress } from '../../../../agent/network/overlay/nat-addresses.ts';
import { Network } from '../../../../shared/gen/shoal/v1/objects.ts';

const network = (id: string, vni: number) => Network.fromPartial({ id, vni });
const routeTo = (address: string, id: string) =>
  [`main ${address}`, `via 169.254.64.2 dev sw-n${id} onlink`] as const;

test('natAddress() returns addresses in the reserved ranges', (t) => {
  t.is(natAddress(IPV4, 0), '169.254.96.0');
  t.is(natAddress(IPV4, 8191), '169.254.127.255');
  t.is(natAddress(IPV6, 255), 'fd53:686f:6100::1:ff');
});

test('assignNatIndexes() gives different addresses to networks whose ids collide', (t) => {
  const indexes = assignNatIndexes([network('a', 8191), network('b', 16_383)], new Map(), IPV4);
  t.deepEqual(Object.fromEntries(indexes), { a: 8191, b: 0 });
});

test('assignNatIndexes() keeps routed addresses, and skips that of a removed network', (t) => {
  const routes = new Map([routeTo('169.254.96.5', 'old'), routeTo('169.254.96.6', 'removed')]);
  const indexes = assignNatIndexes([network('new', 5), network('old', 9)], routes, IPV4);
  t.deepEqual(Object.fromEntries(indexes), { new: 7, old: 5 });
});
