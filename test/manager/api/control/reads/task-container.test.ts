import test from 'ava';
import type { AuditTrail, Subject } from '../../../../../manager/api/audit/audit-log.ts';
import { findTaskContainer } from '../../../../../manager/api/control/reads/task-container.ts';
import { SOCKET_CALLER } from '../../../../../shared/access/caller.ts';
import { isShoalError } from '../../../../../shared/errors.ts';
import { NodeState, TaskState } from '../../../../../shared/gen/shoal/v1/objects.ts';
import { nodeFixture, taskFixture } from '../../../../support/objects.ts';
import { storeFixture } from '../../../../support/store.ts';

const NODE = nodeFixture({
  description: { hostname: 'h2', imagePort: 7947 },
  status: { state: NodeState.READY, address: '10.0.0.2' },
});
const DOWN = nodeFixture({
  description: { hostname: 'h3', imagePort: 7947 },
  status: { state: NodeState.DOWN, address: '10.0.0.3' },
});
const task = (containerId: string, nodeId: string, slot: number) =>
  taskFixture({
    nodeId,
    slot,
    serviceName: 'web',
    status: { state: TaskState.RUNNING, container: { containerId } },
  });
const FIRST = task('aaaaaaaaaaaa11'.padEnd(64, '0'), NODE.id, 1);
const SECOND = task('aaaaaaaaaaaa22'.padEnd(64, '0'), DOWN.id, 2);
const EARLIER_RUN = {
  ...task(FIRST.status?.container?.containerId ?? '', NODE.id, 1),
  exitOf: FIRST.id,
};
const NEW = task('', NODE.id, 3);
const VIEWER = { ...SOCKET_CALLER, role: 'viewer', mayUseHosts: false, way: 'token' } as const;

async function fixture() {
  const { store, consensus } = await storeFixture({
    node: [NODE, DOWN],
    task: [FIRST, EARLIER_RUN, SECOND, NEW],
  });
  const noted: (Subject & { result: string })[] = [];
  const audit: AuditTrail = {
    follow: async (_caller, subject, change) => {
      const result = await change().then(
        (value) => ({ value, result: 'done' }),
        (error) => ({ error, result: 'refused' }),
      );
      noted.push({ ...subject(), result: result.result });
      if ('error' in result) throw result.error;
      return result.value;
    },
  };
  const find = (container: string, action = '', caller: typeof SOCKET_CALLER = SOCKET_CALLER) => {
    const request = { container, action, command: 'x'.repeat(2_000) };
    const { signal } = new AbortController();
    return findTaskContainer({ store, consensus, audit }, caller, request, signal);
  };
  return { find, noted, consensus };
}

test('a container is found by id, id prefix and name', async (t) => {
  const { find, consensus } = await fixture();
  const id = FIRST.status?.container?.containerId ?? '';
  for (const name of [id, id.slice(0, 14), `web.1.${FIRST.id}`, `/web.1.${FIRST.id}`]) {
    t.like(await find(name), { containerId: id, nodeName: 'h2', address: '10.0.0.2:7947' }, name);
  }
  t.is(consensus.barriers, 0);
  t.like(await find(`web.2.${SECOND.id}`), { nodeName: 'h3', address: '' });
});

test('a container that does not belong to a task is not found', async (t) => {
  const { find, noted, consensus } = await fixture();
  await t.throwsAsync(() => find('web'));
  t.is(consensus.barriers, 0, 'names of services cost nothing');
  for (const name of [
    '',
    'web',
    'web.1',
    FIRST.id,
    'aaaaaaaaaaa',
    'b'.repeat(12),
    `api.1.${FIRST.id}`,
    `web.3.${NEW.id}`,
  ]) {
    t.true(isShoalError(await t.throwsAsync(() => find(name)), 'not-found'), name);
  }
  t.true(isShoalError(await t.throwsAsync(() => find('a'.repeat(12))), 'invalid-argument'));
  t.deepEqual(noted, []);
});

test('container actions are audited, including denied ones, and reads are not', async (t) => {
  const { find, noted } = await fixture();
  const id = FIRST.status?.container?.containerId ?? '';
  await find(id);
  await find(id, 'exec');
  const refused = await t.throwsAsync(() => find(id, 'attach', VIEWER));
  t.true(isShoalError(refused, 'permission-denied'));
  // A caller without the permission to use hosts cannot find out whether a container exists.
  t.true(
    isShoalError(await t.throwsAsync(() => find('b'.repeat(12), '', VIEWER)), 'permission-denied'),
  );
  const subject = { kind: 'task', name: 'web.1', id: FIRST.id, command: 'x'.repeat(500) };
  t.deepEqual(noted, [
    { ...subject, action: 'exec', result: 'done' },
    { ...subject, action: 'attach', result: 'refused' },
  ]);
});

test('an operator finds only its own tasks for a summary, without the mounts of others', async (t) => {
  const mounts = [
    { type: 'volume', source: 'web-data', target: '/own' },
    { type: 'volume', source: 'blog-data', target: '/foreign' },
    { type: 'bind', source: '/etc', target: '/host' },
  ];
  const container = { containerId: 'c'.repeat(64) };
  const own = taskFixture({
    nodeId: NODE.id,
    serviceName: 'web',
    spec: { container: { mounts } },
    status: { state: TaskState.RUNNING, container },
  });
  const { store, consensus } = await storeFixture({ node: [NODE], task: [own] });
  const audit: AuditTrail = { follow: (_caller, _subject, change) => change() };
  const find = (role: 'operator' | 'viewer', prefix: string, more = {}) =>
    findTaskContainer(
      { store, consensus, audit },
      { ...VIEWER, role, scope: [{ prefixes: [prefix], labels: [] }] },
      { container: container.containerId, action: '', command: '', isSummary: true, ...more },
      new AbortController().signal,
    );
  t.deepEqual((await find('operator', 'web')).denied, { targets: ['/foreign', '/host'] });
  for (const refused of [
    () => find('operator', 'blog'),
    () => find('viewer', 'web'),
    () => find('operator', 'web', { isSummary: false }),
    () => find('operator', 'web', { action: 'exec' }),
    () => find('operator', 'web', { container: 'd'.repeat(64) }),
  ])
    t.true(isShoalError(await t.throwsAsync(refused), 'permission-denied'));
});
