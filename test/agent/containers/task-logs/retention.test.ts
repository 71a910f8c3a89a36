import test from 'ava';
import type { KeptLog } from '../../../../agent/containers/task-logs/record.ts';
import { logsToDelete, RETENTION_MS } from '../../../../agent/containers/task-logs/retention.ts';
import fc from '../../../support/properties.ts';

const HOUR_MS = 3_600_000;
const UNLIMITED = { sizeBytes: Number.POSITIVE_INFINITY, inodes: Number.POSITIVE_INFINITY };

/** Returns the log of a task that ran for an hour. */
function log(serviceName: string, untilMs: number, fields: Partial<KeptLog> = {}): KeptLog {
  return {
    containerId: `${serviceName}@${untilMs}`,
    taskId: '',
    taskName: '',
    slot: '1',
    serviceId: '',
    serviceName,
    serviceLabels: {},
    stack: '',
    tty: false,
    fromMs: untilMs - HOUR_MS,
    untilMs,
    isRunning: false,
    sizeBytes: 10,
    inodes: 3,
    ...fields,
  };
}

const idsOf = (logs: readonly KeptLog[]) => logs.map(({ containerId }) => containerId).sort();
const times = (count: number, from: number) => Array.from({ length: count }, (_, i) => from + i);

test('a log expires seven days after its task ended', (t) => {
  const logs = [log('web', 1), log('web', 2)];
  t.deepEqual(idsOf(logsToDelete(logs, UNLIMITED, 2 + RETENTION_MS)), ['web@1']);
});

test("a crash loop evicts only its own oldest logs, and not its service's last working task", (t) => {
  const crashes = times(100, 100).map((atMs) => log('web', atMs, { fromMs: atMs - 500 }));
  const logs = [log('db', 1), log('db', 2), log('web', 3), ...crashes];
  for (const limits of [{ inodes: 3 * 13 }, { sizeBytes: 10 * 13 }]) {
    const deleted = logsToDelete(logs, { ...UNLIMITED, ...limits }, 200);
    t.deepEqual(idsOf(deleted), idsOf(crashes.slice(0, 90)));
  }
});

test('a stack with many small services does not evict the logs of another stack', (t) => {
  const many = times(50, 100).map((atMs) => log(`ci_${atMs}`, atMs, { stack: 'ci' }));
  const logs = [...times(5, 1).map((atMs) => log('shop_web', atMs, { stack: 'shop' })), ...many];
  const deleted = logsToDelete(logs, { ...UNLIMITED, sizeBytes: 150 }, 200);
  t.deepEqual(idsOf(deleted), idsOf(many.slice(0, 40)));
});

test('a full store needs no eviction for the next logs after it has had one', (t) => {
  const limits = { ...UNLIMITED, inodes: 3 * 10_000 };
  const logs = times(10_001, 0).map((atMs) => log('web', atMs));
  const deleted = logsToDelete(logs, limits, 0);
  t.deepEqual(idsOf(deleted), idsOf(logs.slice(0, 51)));
  const next = times(50, 20_000).map((atMs) => log('web', atMs));
  t.deepEqual(logsToDelete([...logs.slice(51), ...next], limits, 0), []);
});

test('the remaining logs fit in both limits, and nothing is evicted if all logs fit', (t) => {
  const one = fc.tuple(fc.nat(3), fc.nat(1), fc.nat(1000), fc.integer({ min: 3, max: 9 }));
  const limits = fc.record({ sizeBytes: fc.nat(5000), inodes: fc.nat(80) });
  fc.assert(
    fc.property(fc.array(one), limits, (rows, limit) => {
      const logs = rows.map(([service, stack, sizeBytes, inodes], index) =>
        log(`s${service}`, index, { stack: `${stack}`, sizeBytes, inodes }),
      );
      const fits = (some: readonly KeptLog[]) =>
        (['sizeBytes', 'inodes'] as const).every(
          (resource) => some.reduce((sum, each) => sum + each[resource], 0) <= limit[resource],
        );
      const deleted = logsToDelete(logs, limit, 0);
      t.true(fits(logs.filter((each) => !deleted.includes(each))));
      t.is(deleted.length === 0, fits(logs));
    }),
  );
});
