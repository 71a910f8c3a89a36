import test from 'ava';
import { earlierNodes } from '../../../cli/provision/reinstalled.ts';
import { sharedTarget } from '../../../cli/provision/shared-target.ts';
import type { NodeJson } from '../../../shared/docker/api/swarm.ts';
import { SSH_ADDRESS_LABEL } from '../../../shared/labels/names.ts';
import { inheritedLabels } from '../../../shared/model/node/server-labels.ts';

const LABELED = { Spec: { Labels: { [SSH_ADDRESS_LABEL]: 'ssh://admin@two', zone: 'b' } } };
const node = (Addr: string, more: object = {}, State = 'down') =>
  ({
    ID: 'old',
    Spec: {},
    Description: { Hostname: 'other' },
    Status: { State, Addr },
    ...more,
  }) as NodeJson;

for (const [title, old, advertise, isEarlier] of [
  ['the same SSH address', node('10.0.0.9', LABELED), '10.0.0.2', true],
  ['the same public address', node('203.0.113.2'), '203.0.113.2', true],
  ['the address of a manager', node('10.0.0.2', { ManagerStatus: {} }), '10.0.0.2', true],
  ['the same name', node('10.0.0.2', { Description: { Hostname: 'h2' } }), '10.0.0.2', true],
  ['only the same private address', node('10.0.0.2'), '10.0.0.2', false],
  ['a node that is ready', node('203.0.113.2', LABELED, 'ready'), '203.0.113.2', false],
  ["the server's own node", node('203.0.113.2', { ID: 'own' }), '203.0.113.2', false],
] as const) {
  test(`earlierNodes() with ${title}`, (t) => {
    const server = { nodeId: 'own', hostname: 'h2', advertise, sshAddresses: ['ssh://root@two'] };
    t.deepEqual(earlierNodes([old], server), isEarlier ? [old] : []);
  });
}

test("inheritedLabels() returns only the user's labels", (t) => {
  t.deepEqual(inheritedLabels(LABELED.Spec.Labels), { zone: 'b' });
});

test('sharedTarget() leaves out what works only on this machine', (t) => {
  for (const [host, ip, port, expected] of [
    ['h2.example', '203.0.113.2', 22, { host: 'h2.example' }],
    ['h2', '203.0.113.2', 2222, { host: '203.0.113.2', port: 2222 }],
    ['h2', '', 22, { host: '10.0.0.2' }],
    ['localhost', '127.0.0.1', 2222, { host: '10.0.0.2' }],
  ] as const) {
    const target = sharedTarget({ host, ip, port, user: 'admin' }, '10.0.0.2');
    t.deepEqual(target, { user: 'admin', ...expected });
  }
});
