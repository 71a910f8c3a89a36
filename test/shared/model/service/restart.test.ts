import test from 'ava';
import type { ServiceJson } from '../../../../shared/docker/api/swarm.ts';
import { longRunning, restartRefusal } from '../../../../shared/model/service/restart.ts';

const specOf = (Image: string, ForceUpdate = 0, fields: object = {}) => ({
  Name: 'web',
  Mode: { Replicated: { Replicas: 1 } },
  TaskTemplate: { ContainerSpec: { Image }, ForceUpdate },
  ...fields,
});
const refusalOf = (State: string, fields: object) =>
  restartRefusal({ Spec: specOf('web:2', 1), UpdateStatus: { State }, ...fields } as ServiceJson);

test('a restart does not complete an unfinished update, but can follow a failed restart', (t) => {
  const update = { PreviousSpec: specOf('web:1', 1) };
  const restart = { PreviousSpec: specOf('web:2') };
  t.regex(refusalOf('paused', update) ?? '', /its update is paused/);
  t.regex(refusalOf('updating', update) ?? '', /it is being updated/);
  t.regex(refusalOf('rollback_started', update) ?? '', /it is being rolled back/);
  t.regex(refusalOf('rollback_paused', update) ?? '', /its rollback is paused/);
  t.truthy(refusalOf('paused', { ...restart, PreStartStatus: { Failed: true } }));
  t.is(refusalOf('paused', restart), undefined);
  t.is(refusalOf('completed', update), undefined);
  const stopped = { Spec: specOf('web:2', 0, { Mode: { Replicated: { Replicas: 0 } } }) };
  t.is(refusalOf('completed', stopped), 'it has no replicas');
});

test('the restart of a stack omits jobs and finished services, and begins with the oldest', (t) => {
  const service = (ID: string, day: number, fields: object = {}, CompletedTasks = 0) => ({
    ID,
    CreatedAt: `2026-01-0${day}T00:00:00Z`,
    Spec: specOf('app', 0, fields),
    ServiceStatus: { RunningTasks: 1 - CompletedTasks, DesiredTasks: 1, CompletedTasks },
  });
  const services = [
    service('web', 4),
    service('job', 3, { Mode: { ReplicatedJob: {} } }),
    service('seed', 2, { TaskTemplate: { RestartPolicy: { Condition: 'none' } } }, 1),
    service('db', 1),
  ];
  t.deepEqual(
    longRunning(services as unknown as ServiceJson[]).map(({ ID }) => ID),
    ['db', 'web'],
  );
});
