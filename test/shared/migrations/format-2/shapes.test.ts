import test from 'ava';
import type { CapacityState } from '../../../../shared/gen/shoal/v1/autoscale.ts';
import {
  Alert,
  Autoscaling,
  Cluster,
  EventSink,
  Release,
  Secret,
  Task,
  TaskState,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import { newestFirst } from '../../../../shared/model/service/task-order.ts';
import { problemOf } from '../../../../shared/problems/problem.ts';
import { converted, stored } from './converted.ts';

test('a ready task gets the time of its last status as its ready time', (t) => {
  const { RUNNING, FAILED } = TaskState;
  for (const [status, readyAtMs] of [
    [{ state: RUNNING, healthy: true }, 9],
    [{ state: RUNNING, healthy: true, readyAtMs: 2 }, 2],
    [{ state: RUNNING, healthy: false }, undefined],
    [{ state: FAILED, healthy: true }, undefined],
  ] as const) {
    const task = Task.fromPartial({ status: { ...status, atMs: 9 } });
    t.is(converted('task', task).status?.readyAtMs, readyAtMs);
  }
});

test('the tasks of a slot keep their order, whichever of them have sequence numbers', (t) => {
  const none = undefined;
  // Each row lists the numbers of a slot's tasks, oldest first.
  for (const numbers of [
    [none, none, none],
    [none, none, 1, 2],
    [1, none],
    [none, 1, 2, none, none, 3, none],
  ]) {
    const tasks = numbers.map((sequence, at) =>
      Task.fromPartial({
        id: `t${at}`,
        serviceId: 's',
        slot: 1,
        sequence,
        meta: { createdAtMs: at },
      }),
    );
    const after = tasks.map((task) =>
      converted('task', task, ...tasks.flatMap((one) => (one === task ? [] : stored('task', one)))),
    );
    t.deepEqual(after.toSorted(newestFirst), after.toReversed(), JSON.stringify(numbers));
  }
});

test('a task gets no sequence number from another slot or from a step', (t) => {
  for (const [own, other, sequence] of [
    [{ slot: 1 }, { slot: 1 }, 7],
    [{ slot: 1 }, { slot: 2 }, undefined],
    [{ slot: 1 }, { slot: 1, preStart: { step: 1 } }, undefined],
    [{ nodeId: 'n1' }, { nodeId: 'n1' }, 7],
    [{ nodeId: 'n1' }, { nodeId: 'n2' }, undefined],
  ] as const) {
    const earlier = Task.fromPartial({ id: 'a', serviceId: 's', sequence: 7, ...other });
    const task = Task.fromPartial({ id: 'b', serviceId: 's', meta: { createdAtMs: 1 }, ...own });
    t.is(converted('task', task, stored('task', earlier)).sequence, sequence);
  }
});

test('an alert gets the details of its kind', (t) => {
  for (const [kind, type, severity, stack] of [
    ['node-down', 'node', 'critical', ''],
    ['crash-loop', 'service', 'warning', ''],
    ['release-failed', 'stack', 'warning', 'shop'],
    ['route-down', 'service', 'critical', ''],
  ] as const) {
    const old = Alert.fromPartial({ kind, subjectName: 'shop', meta: { createdAtMs: 5 } });
    const alert = converted('alert', old);
    t.is(alert.details?.sinceMs, 5);
    t.like(problemOf(alert), { severity, subject: { type, stack }, isPreview: false });
  }
  const current = Alert.fromPartial({ kind: 'node-down', details: { severity: 'warning' } });
  t.is(converted('alert', current), current);
});

test('a sink whose failure was dropped gets the message of its alert', (t) => {
  const alert = stored('alert', Alert.fromPartial({ id: 'sink-failing/a', message: 'refused' }));
  for (const [id, before, after] of [
    ['a', undefined, 'refused'],
    ['a', '', ''],
    ['a', 'timed out', 'timed out'],
    ['b', undefined, ''],
  ] as const) {
    t.is(converted('sink', EventSink.fromPartial({ id, failure: before }), alert).failure, after);
  }
});

test('a replaced volume without a record becomes standalone', (t) => {
  const rows = [
    [{}, true],
    [{ isStandalone: false }, false],
    [{ locationId: 'data' }, undefined],
    [{ spec: { name: 'data' } }, undefined],
    [{ isConversion: true }, undefined],
  ] as const;
  const volumes = rows.map(([volume]) => volume);
  const cluster = converted('cluster', Cluster.fromPartial({ volumeReplacements: [{ volumes }] }));
  t.deepEqual(
    cluster.volumeReplacements[0]?.volumes.map(({ isStandalone }) => isStandalone),
    rows.map(([, isStandalone]) => isStandalone),
  );
});

test('an operating point gets its rate as its demand, and an incomplete bottleneck is dropped', (t) => {
  const recordOf = (state: Parameters<typeof CapacityState.create>[0]) =>
    Autoscaling.fromPartial({ memory: { capacity: { metrics: [{ limitRate: 3, ...state }] } } });
  const [old, current] = [{ rate: 5 }, { rate: 5, demand: 5 }];
  for (const [before, after] of [
    [{ trial: { before: old } }, { trial: { before: current } }],
    [
      { bottleneck: { before: old, after: old } },
      { bottleneck: { before: current, after: current } },
    ],
    [{ bottleneck: { before: old } }, {}],
  ] as const) {
    t.deepEqual(converted('autoscaling', recordOf(before)), recordOf(after));
  }
  for (const point of [
    { rate: 5, demand: 0 },
    { rate: 5, value: 2 },
  ]) {
    const record = recordOf({ trial: { before: point } });
    t.is(converted('autoscaling', record), record);
  }
});

test('an unfinished undo gets its omission from the warning about the service', (t) => {
  const text = 'db is not rolled back: its secret was removed';
  const undo = { kind: 'undo', state: 'deploying', failedService: 'db' };
  const warnings = ['db returns to its earlier volume', text, 'db2 is not rolled back'];
  for (const [change, omission] of [
    [{}, text],
    [{ omission: 'stored' }, 'stored'],
    [{ failedService: '' }, undefined],
    [{ state: 'failed' }, undefined],
  ] as const) {
    const release = Release.fromPartial({ ...undo, warnings, ...change });
    t.is(converted('release', release).omission, omission);
  }
});

test('a backup schedule gets the name of the profile that it has used implicitly', (t) => {
  const keys = 'aws_access_key_id = ID\naws_secret_access_key = KEY\n';
  const several = `[sso]\nregion = eu\n[profile büro]\n${keys}[home]\n${keys}`;
  for (const [data, before, after] of [
    [Buffer.from(several), '', 'büro'],
    [Buffer.from(several.replaceAll('\n', '\r\n'), 'latin1'), '', 'büro'],
    [Buffer.from(several, 'utf16le'), '', 'büro'],
    [Buffer.from(`\uFEFF${several}`, 'utf16le'), '', 'büro'],
    [Buffer.from(`\uFEFF${several}`, 'utf16le').swap16(), '', 'büro'],
    [Buffer.from(several), 'home', 'home'],
    [Buffer.from(`${several}[default]\n${keys}`), '', ''],
    [Buffer.from(`${keys}${several}`), '', ''],
    [Buffer.from(`[home]\n${keys}`), '', ''],
    [Buffer.from('ID:KEY'), '', ''],
    [Buffer.from([0xff, 0, 1]), '', ''],
  ] as const) {
    const backupSchedule = { credentialsSecret: 's3', credentialsProfile: before };
    const secret = stored('secret', Secret.fromPartial({ spec: { name: 's3', data } }));
    const { spec } = converted(
      'cluster',
      Cluster.fromPartial({ spec: { backupSchedule } }),
      secret,
    );
    t.is(spec?.backupSchedule?.credentialsProfile, after);
  }
});
