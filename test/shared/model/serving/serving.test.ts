import test from 'ava';
import { Task, TaskState } from '../../../../shared/gen/shoal/v1/objects.ts';
import { type Serving, serves, servingOf } from '../../../../shared/model/serving/serving.ts';

type Fields = Parameters<typeof Task.fromPartial>[0];

const ROUTED = { serviceLabels: { 'shoal.http.host': 'shop.test', 'shoal.http.port': '80' } };
const FAILING = { unresponsive: true, errorStatus: 500 };

for (const [title, fields, expected] of [
  ['a ready task', {}, 'serving'],
  ['a task that is being stopped', { desiredState: TaskState.SHUTDOWN }, 'down'],
  ['a task before its first health check', { status: { state: TaskState.STARTING } }, 'down'],
  ['a step', { preStart: {} }, 'down'],
  ['an unready task', { status: { healthy: false } }, 'starting'],
  ['an unready task with errors', { status: { healthy: false, listeners: FAILING } }, 'failing'],
  ['a ready task with errors', { status: { listeners: FAILING } }, 'failing'],
  ['a task without its port', { ...ROUTED, status: { closedPorts: { ports: [80] } } }, 'closed'],
  ['a task with its old port', { ...ROUTED, status: { closedPorts: { ports: [81] } } }, 'serving'],
  ['a task that hangs', { status: { listeners: { unresponsive: true } } }, 'unresponsive'],
  ['a worker', { status: { silent: true } }, 'silent'],
] satisfies [string, Fields, Serving][] as [string, Fields, Serving][]) {
  test(`servingOf() returns ${expected} for ${title}`, (t) => {
    const status = { state: TaskState.RUNNING, healthy: true, ...fields.status };
    const task = Task.fromPartial({ desiredState: TaskState.RUNNING, ...fields, status });
    t.is(servingOf(task), expected);
    t.is(serves(task), expected === 'serving' || expected === 'silent');
  });
}
