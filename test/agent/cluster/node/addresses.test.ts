import test from 'ava';
import { readdressed, withCurrentAddress } from '../../../../agent/cluster/node/addresses.ts';
import type { NodeRecord } from '../../../../agent/cluster/node/record.ts';
import { silentLog } from '../../../../shared/log.ts';

const hostWith = (addresses: Readonly<Record<string, string>>) => ({
  flag: '',
  interfaces: Object.entries(addresses).map(([name, address]) => ({
    name,
    address,
    internal: false,
  })),
});
const recordAt = (address: string, device?: string) =>
  ({
    advertiseAddress: `${address}:2377`,
    listenAddress: '0.0.0.0:2377',
    dataPathAddress: address,
    advertise: { asked: address, flag: '', ...(device && { device }) },
    managers: [{ nodeId: 'm', address: '10.0.0.2:2377' }],
  }) as Partial<NodeRecord> as NodeRecord;

const [OLD, NEW] = ['203.0.113.1', '203.0.113.9'];
// biome-ignore format: one row per line
const ROWS = [
  ['its interface has another address', recordAt(OLD, 'eth0'), { eth0: NEW, eth1: '10.0.0.1' }, {}, NEW],
  ['its interface has no address yet', recordAt(OLD, 'eth0'), { eth1: '10.0.0.1' }, {}, OLD],
  ['the managers see another public address behind NAT', recordAt(OLD), { eth0: '10.0.0.1' }, { before: OLD, now: NEW }, NEW],
  ['the managers see a private address', recordAt(OLD), { eth0: '10.0.0.1' }, { before: OLD, now: '10.0.0.1' }, OLD],
  ['the managers never saw the advertised address', recordAt(OLD), { eth0: '10.0.0.1' }, { before: '198.51.100.1', now: NEW }, OLD],
] as const;

for (const [title, record, interfaces, observed, expected] of ROWS) {
  test(`a node advertises ${expected} if ${title}`, (t) => {
    t.like(withCurrentAddress(record, hostWith(interfaces), silentLog, observed), {
      advertiseAddress: `${expected}:2377`,
      dataPathAddress: expected,
    });
  });
}

test("an operator gives the node's and the managers' addresses", (t) => {
  const host = hostWith({ eth0: NEW });
  t.like(readdressed(recordAt(OLD), NEW, { m: 'fd00::2' }, host), {
    advertiseAddress: `${NEW}:2377`,
    managers: [{ address: '[fd00::2]:2377' }],
  });
  t.throws(() => readdressed(recordAt(OLD), NEW, { m: 'h2' }, host), {
    message: /not an IP address/,
  });
});
