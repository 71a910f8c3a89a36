import test from 'ava';
import { restoredObjects } from '../../../../manager/api/control/backups/restored.ts';
import { createAction, removeAction, updateAction } from '../../../../manager/store/tables.ts';
import { EVENT_SINK_LABEL } from '../../../../shared/labels/names.ts';
import { FEATURES } from '../../../../shared/version-gates/table.ts';
import { configFixture, nodeFixture, serviceFixture } from '../../../support/objects.ts';
import { trackProblems } from '../../../support/problems.ts';
import { HOUR_MS, scheduledCluster } from './support.ts';

const START = { nodeId: 'new', advertiseAddress: 'new:2377', raftAdvertiseAddress: 'new:7946' };

test('a restored cluster leaves the target alone, and alerts, until it is resumed', async (t) => {
  const data = Buffer.from(JSON.stringify({ type: 'redis', url: 'redis:6379' }));
  const sink = configFixture({ spec: { name: 'sink', labels: { [EVENT_SINK_LABEL]: '' }, data } });
  const the = await scheduledCluster({ keepCount: 1 }, { config: [sink] });
  const { store, writer, files } = the;
  const original = the.lead();
  await the.pass(HOUR_MS);
  await original();
  const before = new Map(files);
  t.is(before.size, 1);

  await the.change({ requests: 1 });
  await writer.write(restoredObjects(store, START, 'raft', 'host'));
  const own = store.get('node', 'new') ?? nodeFixture();
  const { description } = nodeFixture({ description: { features: [...FEATURES] } });
  await writer.write([updateAction('node', { ...own, description })]);
  const stop = new AbortController();
  const alerting = trackProblems(the, stop.signal);
  const restored = the.lead();
  const alerts = () => [...store.all('alert')].map(({ kind }) => kind);
  await the.pass(5 * HOUR_MS);
  await t.throwsAsync(the.change({ requests: 2 }), { message: /shoal backup resume/ });
  t.deepEqual(files, before);
  t.deepEqual(alerts(), ['backup-suspended']);

  await the.change({ suspended: false });
  await the.pass(HOUR_MS / 2);
  t.deepEqual(files, before, 'neither missed times nor the old request cause a backup');
  t.deepEqual(alerts(), []);
  await the.pass(HOUR_MS / 2);
  t.regex([...files.keys()].join(), /^[^,]+T070000Z\.backup$/);
  stop.abort();
  await Promise.all([alerting, restored()]);
});

test('backups cannot be resumed while a held service still needs the earlier ones', async (t) => {
  const held = serviceFixture({ hold: {} });
  const the = await scheduledCluster({});
  await the.change({ suspended: true });
  await the.writer.write([createAction('service', held)]);
  await t.throwsAsync(the.change({ suspended: false }), { message: /waits for its data/ });
  await the.writer.write([removeAction('service', held.id)]);
  await t.notThrowsAsync(the.change({ suspended: false }));
});
