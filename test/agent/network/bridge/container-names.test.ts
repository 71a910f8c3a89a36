import test from 'ava';
import {
  ContainerNames,
  type NamedContainer,
} from '../../../../agent/network/bridge/container-names.ts';

const container = (
  name: string,
  places: Record<string, string[]>,
  more: Partial<NamedContainer> = {},
  links: Record<string, string> = {},
): NamedContainer => ({
  containerId: `${name}-id`,
  name,
  nameservers: undefined,
  isInside: false,
  endpoints: Object.entries(places).map(([network, addresses]) => ({
    networkId: network,
    networkName: network,
    addresses,
    names: network === 'bridge' ? [] : [name, `${name}-alias`, 'all'],
    links,
  })),
  ...more,
});

const names = new ContainerNames();
names.update([
  container('web', { front: ['10.1.0.2'], back: ['10.2.0.2'] }, { nameservers: ['9.9.9.9'] }),
  container('db', { back: ['10.2.0.3', 'fd00::3'] }),
  container('Old', { bridge: ['172.17.0.2'] }, {}, { base: 'older' }),
  container('vault', { safe: ['10.3.0.2'] }, { isInside: true }),
  container('older', { bridge: ['172.17.0.3'] }),
]);
const ask = (client: string, name: string, type = 'A') => {
  const answer = names.lookup(client, { name, type });
  if (answer.kind === 'addresses') return answer.addresses.join(' ');
  return answer.kind === 'name' ? answer.name : answer.kind;
};

const CASES: readonly (readonly [client: string, name: string, type: string, answer: string])[] = [
  ['web-id', 'db', 'A', '10.2.0.3'],
  ['web-id', 'DB-alias.back.', 'A', '10.2.0.3'],
  ['web-id', 'db', 'AAAA', 'fd00::3'],
  ['db-id', 'web', 'AAAA', 'no-data'],
  ['db-id', 'web', 'A', '10.2.0.2'],
  ['db-id', 'all', 'A', '10.2.0.2 10.2.0.3'],
  ['db-id', 'web.front', 'A', 'forward'],
  ['db-id', '2.0.2.10.in-addr.arpa', 'PTR', 'web.back'],
  ['db-id', '2.0.1.10.in-addr.arpa', 'PTR', 'forward'],
  ['older-id', 'old', 'A', 'forward'],
  ['Old-id', 'Base', 'A', '172.17.0.3'],
  ['older-id', 'base', 'A', 'forward'],
  ['vault-id', 'vault', 'A', '10.3.0.2'],
  ['vault-id', 'example.com', 'A', 'no-name'],
];
for (const [client, name, type, answer] of CASES) {
  test(`a query from ${client} for ${type} ${name} gives ${answer}`, (t) =>
    t.is(ask(client, name, type), answer));
}

test('only known containers are served, and external names go to their own DNS servers', (t) => {
  t.true(names.hasClient('db-id'));
  t.false(names.hasClient('gone-id'));
  t.deepEqual(names.lookup('web-id', { name: 'example.com', type: 'A' }), {
    kind: 'forward',
    nameservers: ['9.9.9.9'],
  });
});
