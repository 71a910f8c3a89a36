import test from 'ava';
import { hostnameOf } from '../../../../agent/cluster/task/hostname.ts';
import { taskFixture } from '../../../support/objects.ts';

const HOST = { nodeId: 'n', hostname: 'h1', architecture: 'x86_64', os: 'linux', address: '' };
const CONTAINER_ID = '0123456789abcdef';
const SOCKET = { type: 'bind', source: '/var/run/docker.sock', target: '/var/run/docker.sock' };

function nameOf(fields: Parameters<typeof taskFixture>[0]): string {
  const serviceLabels = { 'shoal.lifecycle': 'compose' };
  const task = taskFixture({ serviceName: 'Shop_db', slot: 2, serviceLabels, ...fields });
  return hostnameOf(task, HOST, CONTAINER_ID);
}

for (const [subject, fields, expected] of [
  ['a Compose task', {}, 'shop-db-2'],
  ['a global Compose task', { slot: 0, nodeId: 'abcdefghijklmnop' }, 'shop-db-abcdefghijkl'],
  ['a task that sets one', { spec: { container: { hostname: 'own' } } }, 'own'],
  ['a Swarm task', { serviceLabels: {} }, '0123456789ab'],
  ['a pre_start step', { preStart: { step: 1 } }, '0123456789ab'],
  ["a task with Docker's socket", { spec: { container: { mounts: [SOCKET] } } }, '0123456789ab'],
] satisfies [string, Parameters<typeof nameOf>[0], string][]) {
  test(`the hostname of ${subject} is ${expected}`, (t) => t.is(nameOf(fields), expected));
}

test('services with long names get distinct hostnames that are valid DNS labels', (t) => {
  const names = ['a', 'b'].map((end) => nameOf({ serviceName: `${'x'.repeat(62)}${end}` }));
  for (const name of names) t.regex(name, /^(?=.{63}$)x+-[0-9a-f]+-2$/);
  t.not(names[0], names[1]);
});
