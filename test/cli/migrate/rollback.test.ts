// Tests rolling back a migration, including one that was interrupted.

import test, { type ExecutionContext } from 'ava';
import { Engine } from '../../../cli/engine/io/engine.ts';
import { Migration } from '../../../cli/migrate/io/run.ts';
import { runRollback } from '../../../cli/migrate/io/run-rollback.ts';
import { stoppedSpec } from '../../../cli/migrate/labels.ts';
import type { ContainerJob } from '../../../cli/migrate/plan-types.ts';
import { rollback } from '../../../cli/migrate/rollback.ts';
import type { ContainerInspectJson } from '../../../shared/docker/api/container.ts';
import {
  MIGRATE_POLICY_LABEL,
  MIGRATE_SOURCE_LABEL,
  MIGRATE_STARTS_LABEL,
  MIGRATE_STOPPED_LABEL,
} from '../../../shared/labels/names.ts';
import { FakeDocker } from '../../support/fake-docker.ts';
import { container, mounted, NEW, OLD, service, volumeMount } from './snapshots.ts';

const stopped = (name: string) =>
  container(name, { State: { Running: false }, ...mounted('data') });
const successor = (old: ContainerInspectJson, isRunning: boolean, labels = {}) =>
  container('here', {
    State: { Running: isRunning },
    Config: { Image: 'web:1', Labels: { [MIGRATE_SOURCE_LABEL]: old.Id, ...labels } },
  });

test('rollback includes containers stopped for a migration, whether or not their successor runs', (t) => {
  const [runs, failed, never, copying, own] = ['runs', 'failed', 'never', 'copying', 'own'].map(
    stopped,
  ) as [
    ContainerInspectJson,
    ContainerInspectJson,
    ContainerInspectJson,
    ContainerInspectJson,
    ContainerInspectJson,
  ];
  const labels = { [MIGRATE_STOPPED_LABEL]: 'copying' };
  const volumes = new Map([['data', { labels, isEmpty: true, isUsed: false }]]);
  const containers = [
    successor(runs, true),
    successor(failed, false, { [MIGRATE_STARTS_LABEL]: '' }),
    successor(never, false),
  ];
  const old = { ...OLD, containers: [runs, failed, never, copying, own] };
  const names = rollback(old, { ...NEW, containers, volumes }, []).map(({ name }) => name);
  t.deepEqual(names, ['runs', 'failed', 'copying']);
});

test('rollback restores the recorded restart policy, also of a container that stays stopped', (t) => {
  const original = stopped('app');
  const containers = [successor(original, false, { [MIGRATE_POLICY_LABEL]: '{"Name":"always"}' })];
  t.like(rollback({ ...OLD, containers: [original] }, { ...NEW, containers }, []), [
    { restartPolicy: { Name: 'always' }, starts: false },
  ]);
});

test('rollback starts no original whose data a workload that stays in Shoal can write', (t) => {
  const both = ['db', 'web'].map((name) => service(name, volumeMount('data')));
  const old = {
    ...OLD,
    services: both.map((one) => ({ ...one, Spec: stoppedSpec(one.Spec, []) })),
  };
  const Labels = { [MIGRATE_SOURCE_LABEL]: 'digest' };
  const now = { ...NEW, services: both.map((one) => ({ ...one, Spec: { ...one.Spec, Labels } })) };
  t.is(rollback(old, now, []).length, 2);
  t.throws(() => rollback(old, now, ['db']), { message: /volume data, which service web/ });
  // A deployment replaces the labels of a migrated service.
  t.throws(() => rollback(old, { ...NEW, services: both }, []), { message: /which service db/ });
  const containers = [container('tool', mounted('data'))];
  t.throws(() => rollback(old, { ...now, containers }, []), { message: /which container tool/ });
  t.throws(() => rollback(old, { ...NEW, isWorker: true }, []), { message: /not a Shoal manager/ });
});

/** Starts two fake daemons with the containers `a` and `b`, and records their changes. `onCall` runs before each one. */
async function twoEngines(t: ExecutionContext, onCall?: (call: string) => void) {
  const [from, here] = [await FakeDocker.start(), await FakeDocker.start()];
  t.teardown(() => Promise.all([from.close(), here.close()]));
  const calls: string[] = [];
  for (const [side, daemon] of Object.entries({ old: from, here })) {
    for (const id of ['a', 'b']) daemon.containers.set(id, { State: { Running: side === 'old' } });
    daemon.changes.push = (request) => {
      const [, method, id, action] = /^(\w+) \/containers\/(\w+)\/?(\w*)/.exec(request) ?? [];
      const call = `${side} ${action || method} ${id}`;
      onCall?.(call);
      return id !== undefined ? calls.push(call) : 0;
    };
  }
  const sides = {
    from: new Engine(from.address, false, ''),
    engine: new Engine(here.address, false, ''),
  };
  const migrate = (signal = new AbortController().signal) => {
    const containers = ['a', 'b'].map((name) => {
      const job: ContainerJob = {
        body: undefined,
        stops: name,
        policy: { Name: 'always' },
        starts: true,
      };
      return { kind: 'container', name, verdict: 'make', notes: [], job } as const;
    });
    const none = { notes: [], nodes: [], images: [], networks: [], configs: [], secrets: [] };
    const plan = { ...none, groups: [{ volumes: [], services: [], containers }] };
    return new Migration(sides, { ...OLD, role: 'alone' }, signal).run(plan);
  };
  return { from, here, sides, calls, migrate };
}

test('rollback disables all successors before it starts an original, and removes them last', async (t) => {
  const { sides, calls } = await twoEngines(t);
  const items = ['a', 'b'].map(
    (name) =>
      ({
        kind: 'container',
        name,
        old: name,
        here: name,
        restartPolicy: {},
        starts: true,
      }) as const,
  );
  await runRollback(sides, items, new AbortController().signal);
  t.is(
    calls.join(', '),
    [
      'here update b, here stop b, here update a, here stop a',
      'old update a, old start a, here stop a, here DELETE a',
      'old update b, old start b, here stop b, here DELETE b',
    ].join(', '),
  );
});

test('the originals lose their restart policies before a successor starts, and restart after all successors have stopped', async (t) => {
  const controller = new AbortController();
  const { calls, migrate } = await twoEngines(t, (call) => {
    if (call === 'here start b') controller.abort(new Error('enough'));
  });
  await t.throwsAsync(migrate(controller.signal), { message: 'enough' });
  t.is(
    calls.join(', '),
    [
      'old stop b, old stop a, old update a, old update b',
      'here update a, here start a, here update b, here start b',
      'here update b, here stop b, here update a, here stop a',
      'old update a, old start a, old update b, old start b',
    ].join(', '),
  );
});

test('no successor starts if Docker has started an original again', async (t) => {
  const { from, calls, migrate } = await twoEngines(t, (call) => {
    if (call === 'old update a') from.containers.set('b', { State: { Running: true } });
  });
  t.is(await migrate(), 1);
  t.false(calls.some((call) => call.startsWith('here start')));
});

test('an original that Docker starts before its policy is disabled is stopped again', async (t) => {
  let restarts = 1;
  const { from, here, migrate } = await twoEngines(t, (call) => {
    if (call === 'old stop a' && restarts-- > 0)
      from.containers.set('b', { State: { Running: true } });
  });
  t.is(await migrate(), 0);
  t.deepEqual(
    [from, here].map((one) => one.containers.get('b')?.State.Running),
    [false, true],
  );
});
