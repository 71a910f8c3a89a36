import test from 'ava';
import { Service, Task, VolumeLocation } from '../../../../shared/gen/shoal/v1/objects.ts';
import { other, type Reason } from '../../../../shared/reasons/codes.ts';
import {
  isAvailabilityRefusal,
  moveReason,
  stopReasonOf,
  taskReason,
  updateReason,
} from '../../../../shared/reasons/read.ts';
import {
  errorFields,
  messageFields,
  problemFields,
  stopFields,
} from '../../../../shared/reasons/write.ts';
import { converted } from './converted.ts';

const TASK_FAILED: Reason = { code: 'task-failed', taskId: 't1' };
const OUT_OF_MEMORY: Reason = { code: 'out-of-memory', exitCode: 137 };
const REFUSAL = 'db would have too few ready replicas: to override, add --allow-downtime';

type Rows = readonly (readonly [text: string, Reason])[];

const TASK_ERRORS: Rows = [
  ['task: non-zero exit (1)', { code: 'exited', exitCode: 1 }],
  ['task: non-zero exit (255): shim lost', { code: 'exited', exitCode: 255, error: 'shim lost' }],
  ['task: non-zero exit (137): out of memory', OUT_OF_MEMORY],
  ['task: unhealthy container: refused', { code: 'unhealthy', output: 'refused' }],
  [
    'its health check fails, but it keeps running because it may be initializing its data: a: b',
    { code: 'initializing', output: 'a: b' },
  ],
  ['task: stopped by "docker restart"', { code: 'restarted' }],
  ['No such image: web:1', { code: 'image-missing', image: 'web:1' }],
  [
    'No such image: web:1 (denied (401))',
    { code: 'image-missing', image: 'web:1', error: 'denied (401)' },
  ],
  [
    'invalid mount config for type "bind": bind source path does not exist: /srv',
    { code: 'bind-missing', source: '/srv' },
  ],
  ['no suitable node', { code: 'no-suitable-node', summary: [], details: [] }],
  [
    'no suitable node (insufficient resources on 2 nodes: gpu; anti-affinity to db not satisfied on 1 node; 3 nodes not available for new tasks; disk pressure on 1 node; scheduling constraints not satisfied on 1 node; unsupported platform on 1 node; host-mode port already in use on 1 node; max replicas per node limit exceed)',
    {
      code: 'no-suitable-node',
      summary: [
        { code: 'rule-unmet', rule: 'resources', nodes: 2, subject: 'gpu' },
        { code: 'rule-unmet', rule: 'anti-affinity', nodes: 1, subject: 'db' },
        { code: 'rule-unmet', rule: 'availability', nodes: 3 },
        ...(['disk', 'constraint', 'platform', 'host-port', 'max-replicas'] as const).map(
          (rule): Reason => ({ code: 'rule-unmet', rule, nodes: 1 }),
        ),
      ],
      details: [],
    },
  ],
  [
    'no suitable node (volume data is on h1: insufficient memory (needs 64 MiB))',
    {
      code: 'home-unsuitable',
      home: 'volume data is on h1',
      cause: { code: 'insufficient-memory', mebibytes: 64 },
    },
  ],
];
const UPDATE_MESSAGES: Rows = [
  [
    'update paused due to failure or early termination of task t1',
    { code: 'update-failed', isRollback: false, cause: TASK_FAILED },
  ],
  [
    'rollback completed: 9 % errors',
    { code: 'update-completed', isRollback: true, canaryResult: '9 % errors' },
  ],
  [
    '1 of 2 tasks are updated: use "shoal rollout promote web" to update the rest, or "shoal rollout abort web"',
    { code: 'awaits-promotion', service: 'web', progress: '1 of 2 tasks are updated' },
  ],
  [
    'update in progress; waiting for node h1: disk pressure: 2 % free',
    {
      code: 'update-waiting',
      progress: other('update in progress'),
      obstacle: { code: 'node-disk-pressure', node: 'h1', pressure: '2 % free' },
    },
  ],
  [
    'pre_start step 1 of 2 is running',
    { code: 'step-active', step: 'pre_start step 1 of 2', isRunning: true },
  ],
  [
    'pre_start step 1 of 2 failed: no',
    { code: 'step-failed', step: 'pre_start step 1 of 2', error: 'no' },
  ],
];

test('the error of a task gets its code, and keeps its text', (t) => {
  for (const [err, reason] of TASK_ERRORS) {
    const { status } = converted('task', Task.fromPartial({ status: { err } }));
    t.deepEqual([status?.err, taskReason(status)], [err, reason]);
  }
});

test('the message of a task can decide its code', (t) => {
  const rows: readonly (readonly [message: string, err: string, Reason])[] = [
    ['the host was shut down', '', { code: 'host-shutdown' }],
    ['unhealthy', 'refused', { code: 'unhealthy', output: 'refused' }],
    [
      'stopping',
      'cannot stop yet: h2 may still send connections',
      { code: 'drain-slow', nodes: 'h2' },
    ],
    [
      'pending task scheduling: h1 is drained',
      'no suitable node',
      { code: 'no-suitable-node', summary: [], details: [other('h1 is drained')] },
    ],
  ];
  for (const [message, err, reason] of rows) {
    const task = Task.fromPartial({ status: { message, err } });
    t.deepEqual(taskReason(converted('task', task).status), reason);
  }
});

test('a stop reason gets its code', (t) => {
  const task = Task.fromPartial({ stopReason: 'its volume data moves to another node' });
  t.deepEqual(stopReasonOf(converted('task', task)), { code: 'volume-moving', volume: 'data' });
});

test('the status of an update gets its code', (t) => {
  const reasonOf = (message: string) =>
    updateReason(
      converted('service', Service.fromPartial({ updateStatus: { message } })).updateStatus,
    );
  for (const [message, reason] of UPDATE_MESSAGES) t.deepEqual(reasonOf(message), reason);
  t.deepEqual(
    reasonOf(
      'done: use "shoal service promote web" to update the rest, or "shoal service abort web"',
    ),
    { code: 'awaits-promotion', service: 'web', progress: 'done' },
  );
  t.true(isAvailabilityRefusal(reasonOf(`update in progress; waiting for ${REFUSAL}`)));
});

test('the problem of a move gets its code', (t) => {
  const location = VolumeLocation.fromPartial({ move: { problem: REFUSAL } });
  t.true(isAvailabilityRefusal(moveReason(converted('location', location).move)));
});

test('a code that belongs to another text is replaced', (t) => {
  const status = { ...errorFields(OUT_OF_MEMORY), err: 'task: non-zero exit (2)' };
  const task = converted('task', Task.fromPartial({ status }));
  t.deepEqual(taskReason(task.status), { code: 'exited', exitCode: 2 });
});

test('an object is unchanged if its text has a code, or needs none', (t) => {
  for (const fields of [
    {},
    { status: { message: 'started' } },
    { status: { err: 'the network has no free address' }, stopReason: 'its node reboots' },
    { status: errorFields(other('task: non-zero exit (1)')) },
    stopFields({ code: 'volume-moving', volume: 'data' }),
  ]) {
    const task = Task.fromPartial(fields);
    t.is(converted('task', task), task);
  }
  for (const updateStatus of [
    undefined,
    { message: 'update in progress' },
    messageFields({ code: 'update-completed', isRollback: false }),
  ]) {
    const service = Service.fromPartial({ updateStatus });
    t.is(converted('service', service), service);
  }
  for (const move of [undefined, { problem: 'h2 is down' }, problemFields(other(REFUSAL))]) {
    const location = VolumeLocation.fromPartial({ move });
    t.is(converted('location', location), location);
  }
});
