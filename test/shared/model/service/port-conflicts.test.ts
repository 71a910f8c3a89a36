import test from 'ava';
import {
  NodeState,
  type PortConfig,
  ServiceSpec,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import { portNameFor } from '../../../../shared/model/network/port-address.ts';
import { addedConflicts, conflictText } from '../../../../shared/model/service/port-conflicts.ts';
import { nodeFixture } from '../../../support/objects.ts';

const node = (
  hostname: string,
  address = '0.0.0.0',
  ports = [80],
  state: NodeState = NodeState.READY,
) => {
  const sockets = ports.map((port) => ({ protocol: 'tcp', port, address, program: 'nginx' }));
  const inventory = { addresses: ['192.0.2.1', '192.0.2.2'] };
  return nodeFixture({
    id: hostname,
    status: { state },
    description: { hostname, inventory, listeners: { sockets } },
  });
};
const publishing = (port: Partial<PortConfig> = {}, task = {}) =>
  ServiceSpec.fromPartial({ task, endpoint: { ports: [{ publishedPort: 80, ...port }] } });
const on = (address: string) => ({ publishMode: 'host', name: portNameFor([address]) });

for (const [title, port, address, conflicts] of [
  ['all addresses', {}, '0.0.0.0', true],
  ['a dual-stack socket', {}, '::', true],
  ['an IPv6 address', {}, '2001:db8::1', true],
  ['IPv4 loopback, which the port would take over', {}, '127.0.0.53', true],
  ['IPv6 loopback, where ports are not published', {}, '::1', false],
  ['another protocol', { protocol: 'udp' }, '0.0.0.0', false],
  ['a port that Shoal chooses', { publishedPort: 0 }, '0.0.0.0', false],
  ['host mode', { publishMode: 'host' }, '0.0.0.0', true],
  ['the same address', on('192.0.2.1'), '192.0.2.1', true],
  ['another address', on('192.0.2.2'), '192.0.2.1', false],
  ['an address of another node', on('192.0.2.9'), '0.0.0.0', false],
  ['one address of a socket on all', on('127.0.0.1'), '0.0.0.0', true],
  ['an IPv6 address and an IPv4 socket', on('::1'), '0.0.0.0', false],
] as const) {
  test(`a listener ${conflicts ? 'conflicts' : 'does not conflict'}: ${title}`, (t) => {
    t.is(addedConflicts(publishing(port), undefined, [node('h1', address)]).length > 0, conflicts);
  });
}

test('only new ports count, on the nodes that are up and can open them', (t) => {
  const count = (spec: ServiceSpec, before?: ServiceSpec, nodes = [node('h1')]) =>
    addedConflicts(spec, before, nodes).length;
  const loopback = publishing({ name: portNameFor(['127.0.0.1']) });
  t.is(count(publishing({ targetPort: 81 }), publishing()), 0);
  t.is(count(loopback, publishing()), 0);
  t.is(count(publishing(), loopback), 1);
  t.is(count(publishing(), publishing({ publishMode: 'host' })), 1);
  t.is(
    count(publishing(), publishing({ publishedPort: 0 }, { networks: [{ target: 'host' }] })),
    0,
  );
  t.is(
    count(publishing(), undefined, [node('h1', '::', [80], NodeState.DOWN), nodeFixture({})]),
    0,
  );
  const elsewhere = { placement: { constraints: ['node.hostname==h2'] } };
  t.is(count(publishing({ publishMode: 'host' }, elsewhere)), 0);
  t.is(count(publishing({}, elsewhere)), 1);
});

test('the conflicts of a range of ports are summarized', (t) => {
  const range = [80, 81, 82, 83, 84];
  const spec = ServiceSpec.fromPartial({
    endpoint: { ports: range.map((publishedPort) => ({ publishedPort })) },
  });
  const text = conflictText(
    addedConflicts(spec, undefined, [node('h1', '127.0.0.1', range), node('h2')]),
  );
  t.regex(
    text,
    /^port 80\/tcp is already in use by nginx \(127.0.0.1\) on node h1 and 1 other node, and port 81/,
  );
  t.regex(text, /port 82.* on node h1, and 2 more of the ports are in use$/);
});
