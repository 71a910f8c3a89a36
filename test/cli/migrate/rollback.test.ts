// Tests rolling back a migration, including one that was interrupted.

import test from 'ava';
import { Engine } from '../../../cli/engine/io/engine.ts';
import { Migration } from '../../../cli/migrate/io/run.ts';
import { runRollback } from '../../../cli/migrate/io/run-rollback.ts';
import { rollback } from '../../../cli/migrate/rollback.ts';
import type { ContainerInspectJson } from '../../../shared/docker/api/container.ts';
import {
  MIGRATE_SOURCE_LABEL,
  MIGRATE_STARTS_LABEL,
  MIGRATE_STOPPED_LABEL,
} from '../../../shared/labels/names.ts';
import { FakeDocker } from '../../support/fake-docker.ts';
import { container, mounted, NEW, OLD } from './snapshots.ts';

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

test('rollback stops the successor before it starts the old container, and then removes the successor', async (t) => {
  const [from, here] = [await FakeDocker.start(), await FakeDocker.start()];
  t.teardown(() => Promise.all([from.close(), here.close()]));
  const calls: string[] = [];
  from.changes.push = (call) => calls.push(`old: ${call}`);
  here.changes.push = (call) => calls.push(`here: ${call}`);
  const sides = {
    from: new Engine(from.address, false, ''),
    engine: new Engine(here.address, false, ''),
  };
  const item = { kind: 'container', name: 'app', old: 'a', here: 'b', restartPolicy: {} } as const;
  await runRollback(sides, [item], new AbortController().signal);
  t.deepEqual(calls, [
    'here: POST /containers/b/stop',
    'old: POST /containers/a/update',
    'old: POST /containers/a/start',
    'here: POST /containers/b/stop',
    'here: DELETE /containers/b',
  ]);
});

test('a successor from an earlier run is stopped when its group fails to migrate', async (t) => {
  const [from, here] = [await FakeDocker.start(), await FakeDocker.start()];
  t.teardown(() => Promise.all([from.close(), here.close()]));
  const controller = new AbortController();
  const calls: string[] = [];
  from.changes.push = (call) => calls.push(`old: ${call}`);
  here.changes.push = (call) => {
    if (call.endsWith('/start')) controller.abort(new Error('enough'));
    return calls.push(`here: ${call}`);
  };
  const sides = {
    from: new Engine(from.address, false, ''),
    engine: new Engine(here.address, false, ''),
  };
  const containers = ['a', 'b'].map((name) => {
    const job = { body: undefined, stops: `old${name}`, starts: true };
    return { kind: 'container', name, verdict: 'make', notes: [], job } as const;
  });
  const none = { notes: [], nodes: [], images: [], networks: [], configs: [], secrets: [] };
  const plan = { ...none, groups: [{ volumes: [], services: [], containers }] };
  const old = { nodeId: '', role: 'alone' } as const;
  await t.throwsAsync(new Migration(sides, old, controller.signal).run(plan), {
    message: 'enough',
  });
  t.deepEqual(calls.slice(calls.indexOf('here: POST /containers/a/start') + 1), [
    'here: POST /containers/a/stop',
    'old: POST /containers/olda/start',
    'here: POST /containers/b/stop',
    'old: POST /containers/oldb/start',
  ]);
});
