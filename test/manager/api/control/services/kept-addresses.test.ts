import test from 'ava';
import { withKeptAddresses } from '../../../../../manager/api/control/services/kept-addresses.ts';
import { ServiceSpec } from '../../../../../shared/gen/shoal/v1/objects.ts';
import { portNameFor } from '../../../../../shared/model/network/port-address.ts';

/** Parses ports such as `8080:80/udp@127.0.0.1!`, where the exclamation mark selects the host mode. */
function specOf(text: string): ServiceSpec {
  const ports = text
    .split(' ')
    .filter(Boolean)
    .map((word) => {
      const [, published, target, protocol = 'tcp', address, host] =
        /^(\d+):(\d+)(?:\/(\w+))?(?:@([^!]+))?(!)?$/.exec(word) ?? [];
      return {
        name: portNameFor(address?.split(',') ?? []),
        publishedPort: Number(published),
        targetPort: Number(target),
        protocol,
        publishMode: host ? 'host' : 'ingress',
      };
    });
  return ServiceSpec.fromPartial({ endpoint: { ports } });
}

/** Each row has the stored ports, the requested ports, and the result. Without a result, the update is rejected. */
const UPDATES: readonly (readonly [string, string, string?])[] = [
  ['80:80@127.0.0.1', '80:80', '80:80@127.0.0.1'],
  ['80:80@127.0.0.1', '80:80!', '80:80@127.0.0.1!'],
  ['80:80@::1!', '80:80', '80:80@::1!'],
  ['80:80@10.0.0.1!', '80:81', '80:81@10.0.0.1!'],
  ['80:80@127.0.0.1,::1!', '80:80 80:80', '80:80@127.0.0.1,::1!'],
  ['80:80@127.0.0.1', '81:80', '81:80@127.0.0.1'],
  ['80:80@127.0.0.1', '80:80/udp', '80:80/udp@127.0.0.1'],
  ['80:80@127.0.0.1', '80:80 80:80/udp', '80:80@127.0.0.1 80:80/udp@127.0.0.1'],
  ['80:80@127.0.0.1', '80:80@127.0.0.1 81:80', '80:80@127.0.0.1 81:80@127.0.0.1'],
  ['80:80@127.0.0.1!', '80:80@127.0.0.1! 80:80', '80:80@127.0.0.1!'],
  ['0:80@127.0.0.1', '0:80 0:81', '0:80@127.0.0.1 0:81'],
  ['0:80@127.0.0.1', '30000:80', '30000:80@127.0.0.1'],
  ['53:53@127.0.0.1 53:53/udp', '53:53 53:53/udp', '53:53@127.0.0.1 53:53/udp'],
  ['80:80 81:80@127.0.0.1', '81:80 80:80', '81:80@127.0.0.1 80:80'],
  ['80:80 90:90@127.0.0.1', '81:81 90:90', '81:81 90:90@127.0.0.1'],
  ['80:80 90:90@127.0.0.1', '80:80', '80:80'],
  ['80:80@127.0.0.1', '80:80@10.0.0.1!', '80:80@10.0.0.1!'],
  ['80:80@127.0.0.1', '', ''],
  ['80:80@127.0.0.1', '81:81'],
  ['80:80 90:90@127.0.0.1', '80:90'],
  ['80:80@10.0.0.1! 90:90@::1!', '80:90'],
];

for (const [stored, given, expected] of UPDATES) {
  test(`an update from [${stored}] to [${given}] ${expected === undefined ? 'is rejected' : `results in [${expected}]`}`, (t) => {
    const update = () => withKeptAddresses(specOf(given), specOf(stored), false);
    if (expected === undefined) t.throws(update, { message: /could open it to the network/ });
    else t.deepEqual(update(), specOf(expected));
  });
}

for (const [stored, previous, expected] of [
  ['80:80@127.0.0.1', '80:80', '80:80@127.0.0.1'],
  ['80:80@127.0.0.1', '80:80@10.0.0.1!', '80:80@127.0.0.1!'],
  ['80:80@10.0.0.1!', '80:80@127.0.0.1', '80:80@127.0.0.1'],
  ['80:80', '80:80@127.0.0.1', '80:80@127.0.0.1'],
] as const) {
  test(`a rollback from [${stored}] to [${previous}] results in [${expected}]`, (t) => {
    t.deepEqual(withKeptAddresses(specOf(previous), specOf(stored), true), specOf(expected));
  });
}
