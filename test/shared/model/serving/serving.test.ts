import test from 'ava';
import { Task, TaskState } from '../../../../shared/gen/shoal/v1/objects.ts';
import {
  endpointStateOf,
  getsTraffic,
  type Serving,
  serves,
  servingOf,
} from '../../../../shared/model/serving/serving.ts';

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

const COMPOSE = { serviceLabels: { 'shoal.lifecycle': 'compose' } };

for (const [title, fields, endpoint, hasTraffic] of [
  ['a ready task', {}, 'ready', true],
  ['a task that is admitted despite errors', { status: { listeners: FAILING } }, 'ready', true],
  [
    'a task without its port',
    { ...ROUTED, status: { closedPorts: { ports: [80] } } },
    'ready',
    false,
  ],
  ['an unready task', { status: { healthy: false } }, 'starting', false],
  [
    'a starting Compose task',
    { ...COMPOSE, status: { state: TaskState.STARTING } },
    'starting',
    false,
  ],
  ['another starting task', { status: { state: TaskState.STARTING } }, undefined, false],
  [
    'a task that is being stopped',
    { ...COMPOSE, desiredState: TaskState.SHUTDOWN },
    undefined,
    false,
  ],
] as [string, Fields, string | undefined, boolean][]) {
  test(`the endpoint of ${title} is ${endpoint}`, (t) => {
    const status = { state: TaskState.RUNNING, healthy: true, ...fields.status };
    const task = Task.fromPartial({ desiredState: TaskState.RUNNING, ...fields, status });
    t.deepEqual(
      [endpointStateOf(task) as string | undefined, getsTraffic(task)],
      [endpoint, hasTraffic],
    );
  });
}
