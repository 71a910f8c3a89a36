import test from 'ava';
import { reservePorts } from '../../../../agent/network/bridge/ports.ts';
import type { PublishedPort, PublishRequest } from '../../../../agent/network/bridge/types.ts';
import type { PortReserver } from '../../../../agent/network/kernel/ports.ts';

/** A fake host on which other processes already use some ports. */
class FakeHolder implements PortReserver {
  readonly held = new Set<string>();
  #next = 32_768;
  constructor(...taken: string[]) {
    for (const each of taken) this.held.add(each);
  }
  async hold(protocol: string, wanted: number, address = '0.0.0.0') {
    const port = wanted || this.#next++;
    const key = `${protocol} ${address} ${port}`;
    if (this.held.has(key)) return undefined;
    this.held.add(key);
    return { port, release: async () => void this.held.delete(key) };
  }
}

const RULES = { taken: [], known: [], defaultAddresses: ['0.0.0.0'], relayTo: () => undefined };
const publish = (
  first: number,
  last = first,
  more: Partial<PublishRequest> = {},
): PublishRequest => ({
  protocol: 'tcp',
  target: 80,
  hostAddress: '',
  first,
  last,
  ...more,
});
const published = (port: number, more: Partial<PublishedPort> = {}): PublishedPort => ({
  protocol: 'tcp',
  target: 80,
  hostAddress: '0.0.0.0',
  published: port,
  ...more,
});

test('a port range uses the first port that is free on all addresses', async (t) => {
  const holder = new FakeHolder('tcp 0.0.0.0 8000', 'tcp :: 8001');
  const rules = { ...RULES, defaultAddresses: ['0.0.0.0', '::'], taken: [published(8002)] };
  const { ports } = await reservePorts(holder, [publish(8000, 8009)], rules);
  t.deepEqual(ports, [published(8003), published(8003, { hostAddress: '::' })]);
  t.false(holder.held.has('tcp 0.0.0.0 8001'), 'what was held in vain is free again');
});

test('a failed port request releases the ports of the other requests', async (t) => {
  const holder = new FakeHolder('tcp 0.0.0.0 81');
  await t.throwsAsync(reservePorts(holder, [publish(80), publish(81)], RULES), {
    message: 'failed to bind host port 0.0.0.0:81/tcp: address already in use',
  });
  t.deepEqual([...holder.held], ['tcp 0.0.0.0 81']);
  await t.throwsAsync(
    reservePorts(holder, [publish(81, 81)], { ...RULES, taken: [published(81)] }),
    {
      message: 'Bind for 0.0.0.0:81 failed: port is already allocated',
    },
  );
  await t.throwsAsync(
    reservePorts(new FakeHolder('tcp 0.0.0.0 1', 'tcp 0.0.0.0 2'), [publish(1, 2)], RULES),
    {
      message: 'Bind for 0.0.0.0:1-2 failed: all ports are allocated',
    },
  );
});

test('the same port can be used on different host addresses', async (t) => {
  const rules = { ...RULES, taken: [published(80, { hostAddress: '127.0.0.1' })] };
  const on = (hostAddress: string) =>
    reservePorts(new FakeHolder(), [publish(80, 80, { hostAddress })], rules);
  t.is((await on('127.0.0.2')).ports[0]?.hostAddress, '127.0.0.2');
  await t.throwsAsync(on('127.0.0.1'), { message: /already allocated/ });
  await t.throwsAsync(on('0.0.0.0'), { message: /already allocated/ });
});

test('after a restart, a container keeps its assigned port even if the port is now in use', async (t) => {
  const rules = { ...RULES, known: [published(40_000)] };
  const holder = new FakeHolder('tcp 0.0.0.0 40000');
  const { ports } = await reservePorts(holder, [publish(0)], rules);
  t.deepEqual(ports, [published(40_000)]);
});
