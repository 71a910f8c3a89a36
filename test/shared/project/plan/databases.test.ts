import test from 'ava';
import { readStack } from '../../../../shared/project/compose/stack.ts';
import { classOf } from '../../../../shared/project/plan/findings.ts';
import { viewOfJson } from '../../../../shared/project/plan/json-view.ts';
import { planChanges } from '../../../../shared/project/plan/plan.ts';
import { findingText } from '../../../../shared/project/plan/text.ts';

function viewsOf(service: object | undefined) {
  const file = { services: { db: { image: 'redis:8', ...service } }, volumes: { rows: {} } };
  return service ? readStack(file, 'app').services.map((spec) => viewOfJson(spec)) : [];
}

const NAMED = ['ordinary database-without-volume'];

for (const [title, before, after, expected] of [
  ['a new Redis', undefined, {}, NAMED],
  ['a new Valkey', undefined, { image: 'valkey/valkey:8' }, NAMED],
  ['options of the server', undefined, { command: '--appendonly yes' }, NAMED],
  ['only a configuration', undefined, { volumes: ['/srv/redis.conf:/redis.conf:ro'] }, NAMED],
  ['a volume', undefined, { volumes: ['rows:/data'] }, []],
  ['a tmpfs', undefined, { tmpfs: '/data' }, []],
  ['a cache', undefined, { command: 'redis-server --save ""' }, []],
  ['a client', undefined, { command: 'redis-cli -h db monitor' }, []],
  ['a job', undefined, { deploy: { mode: 'replicated-job' } }, []],
  ['another publisher', undefined, { image: 'acme/redis' }, NAMED],
  ['another program', undefined, { image: 'acme/redis-exporter' }, []],
  ['an update', {}, { environment: { A: '1' } }, ['surprising database-emptied']],
  ['an update that drops the volume', { volumes: ['rows:/data'] }, {}, NAMED],
  ['scaling', {}, { scale: 2 }, []],
  ['no change', {}, {}, []],
] satisfies [string, object | undefined, object, string[]][]) {
  test(`the plan checks the volumes of a database for ${title}`, (t) => {
    const findings = planChanges({ before: viewsOf(before), after: viewsOf(after) })
      .filter(({ code }) => code.startsWith('database-'))
      .map((finding) => `${classOf(finding)} ${finding.code}`);
    t.deepEqual(findings, expected);
  });
}

test('the plan does not claim that the replicas of a database lose the volumes of their image', (t) => {
  const textOf = (deploy: object) =>
    planChanges({ before: [], after: viewsOf({ deploy }) })
      .filter(({ code }) => code === 'database-without-volume')
      .map(findingText)
      .join();
  t.regex(textOf({ replicas: 2 }), /until the service is removed\. .*\{\{\.Task\.Slot\}\}/);
  t.regex(textOf({ replicas: 2, labels: { 'shoal.place-volume': 'ignore' } }), /starts empty/);
  t.regex(textOf({ mode: 'global' }), /starts empty/);
});

const OLD_MOUNT = { volumes: ['rows:/var/lib/postgresql/data'] };

for (const [service, isReported] of [
  [{ image: 'postgres:18', ...OLD_MOUNT }, true],
  [{ image: 'postgis/postgis:18-3.6', ...OLD_MOUNT }, true],
  [{ image: 'pgvector/pgvector:0.8.1-pg18', ...OLD_MOUNT }, true],
  [{ image: 'postgres:17', ...OLD_MOUNT }, false],
  [{ image: 'postgres:18', volumes: ['rows:/var/lib/postgresql'] }, false],
  [
    { image: 'postgres:18', ...OLD_MOUNT, environment: { PGDATA: '/var/lib/postgresql/data' } },
    false,
  ],
] as const) {
  test(`the plan ${isReported ? 'reports' : 'accepts'} the mount of ${JSON.stringify(service)}`, (t) => {
    const findings = planChanges({ before: [], after: viewsOf(service) });
    t.is(
      findings.some(({ code }) => code === 'postgres-mount-outdated'),
      isReported,
    );
  });
}
