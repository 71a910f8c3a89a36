import test from 'ava';
import { Task, TaskStatus } from '../../../shared/gen/shoal/v1/objects.ts';
import { other, type Reason } from '../../../shared/reasons/codes.ts';
import { encodeReason, reasonField } from '../../../shared/reasons/encoding.ts';
import { carriedRefusal, ReasonError } from '../../../shared/reasons/error.ts';
import {
  isAvailabilityRefusal,
  moveReason,
  quotedError,
  requestReason,
  stopReasonOf,
  taskJsonReason,
  taskReason,
  updateJsonReason,
  updateReason,
} from '../../../shared/reasons/read.ts';
import { reasonText } from '../../../shared/reasons/text.ts';
import { errorFields, stopFields, withErrorText } from '../../../shared/reasons/write.ts';
import { fromStatus, toStatus } from '../../../shared/rpc/status.ts';

const TASK_FAILED: Reason = { code: 'task-failed', taskId: 't1' };
const OUT_OF_MEMORY: Reason = { code: 'out-of-memory', exitCode: 137 };

type Rows = readonly (readonly [text: string, Reason])[];

/** The texts of the releases. Their managers and clients match them, so the renderer must keep them. */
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
const REQUEST_ERRORS: Rows = [
  [
    'cannot restore volume v: another restore is in progress',
    { code: 'restore-running', volume: 'v' },
  ],
  [
    'cannot restore volume v: the volume is not empty: remove it first, or restore under another name',
    { code: 'volume-not-empty', volume: 'v' },
  ],
  [
    "secret 's' is in use by the following volumes: a, b",
    { code: 'secret-retained', secret: 's', volumes: 'a, b', count: 2 },
  ],
];

test('the text of a release is converted to the reason that renders it', (t) => {
  const check = (rows: Rows, ...readers: ((text: string) => Reason | undefined)[]) => {
    for (const [text, reason] of rows) {
      t.is(reasonText(reason), text);
      for (const read of readers) t.deepEqual(read(text), reason);
    }
  };
  check(
    TASK_ERRORS,
    (err) => taskReason({ err, message: '' }),
    (Err) => taskJsonReason({ Err }),
  );
  check(
    UPDATE_MESSAGES,
    (message) => updateReason({ message }),
    (Message) => updateJsonReason({ Message }),
  );
  check(REQUEST_ERRORS, (message) => requestReason(new Error(message)));
  check(
    [['its volume data moves to another node', { code: 'volume-moving', volume: 'data' }]],
    (stopReason) => stopReasonOf({ stopReason }),
  );
});

test('a manager before version 0.4.0 names other commands for a canary', (t) => {
  const message =
    'done: use "shoal service promote web" to update the rest, or "shoal service abort web"';
  t.is(updateReason({ message })?.code, 'awaits-promotion');
  t.is(
    updateReason({ message: 'update paused by request: use "shoal rollout resume web"' })?.code,
    'other',
  );
});

test('a stored code counts, whatever its text is', (t) => {
  const err = 'the kernel has killed it';
  const stored = TaskStatus.encode(
    TaskStatus.fromPartial({ err, reason: encodeReason(OUT_OF_MEMORY, err) }),
  );
  const status = TaskStatus.decode(stored.finish());
  t.deepEqual(taskReason(status), OUT_OF_MEMORY);
  t.deepEqual(taskJsonReason({ Err: err, ...reasonField(OUT_OF_MEMORY) }), OUT_OF_MEMORY);
  t.deepEqual(quotedError(status), other(err));
});

test('a code is ignored after a writer has changed only the text', (t) => {
  const status = { message: 'started', ...errorFields(OUT_OF_MEMORY) };
  t.deepEqual(taskReason({ ...status, err: 'task: non-zero exit (2)' }), {
    code: 'exited',
    exitCode: 2,
  });
  t.is(taskReason({ ...status, err: '' }), undefined);
  const task = Task.fromPartial(stopFields({ code: 'volume-moving', volume: 'data' }));
  t.deepEqual(stopReasonOf({ ...task, stopReason: 'its node reboots' }), other('its node reboots'));
  t.deepEqual(taskReason(withErrorText(status, 'extended')), OUT_OF_MEMORY);
});

test('an unknown or malformed code falls back to the text', (t) => {
  const status = { message: '', ...errorFields({ code: 'exited', exitCode: 3 }) };
  const nested = `${'{"cause":{"code":"stop-refused",'.repeat(20)}"a":1${'}'.repeat(21)}`;
  for (const change of [
    { code: 'of-a-later-version' },
    { code: 'toString' },
    { fields: '{' },
    { fields: 'null' },
    { fields: '{"exitCode":"4"}' },
    { code: 'rule-unmet', fields: '{"rule":"later","nodes":1}' },
    { code: 'stop-refused', fields: nested },
  ]) {
    const reason = { ...status.reason, ...change };
    t.deepEqual(
      taskReason({ ...status, reason }),
      { code: 'exited', exitCode: 3 },
      JSON.stringify(change),
    );
  }
});

test('a refusal of the availability rule is found inside other reasons, and in the text of a release', (t) => {
  const refusal: Reason = { code: 'node-in-doubt', task: 'db.1', override: 'add --allow-downtime' };
  const waiting = (cause: Reason): Reason => ({
    code: 'update-waiting',
    progress: { code: 'update-running' },
    obstacle: { code: 'stop-refused', cause },
  });
  t.true(isAvailabilityRefusal(waiting(refusal)));
  t.false(isAvailabilityRefusal(waiting({ code: 'step-unfinished', service: 'db' })));
  t.true(isAvailabilityRefusal(updateReason({ message: reasonText(waiting(refusal)) })));
  t.true(isAvailabilityRefusal(moveReason({ problem: reasonText(refusal) })));
  t.false(isAvailabilityRefusal(moveReason({ problem: 'h2 is down' })));
});

test('the refusal of a request keeps its code through an RPC and a response', (t) => {
  const reason: Reason = { code: 'secret-retained', secret: 'schlüssel' };
  const { metadata, ...status } = toStatus(new ReasonError('invalid-argument', reason));
  const cause = fromStatus({ ...status, metadata: (key) => metadata[key] });
  const body = reasonField(carriedRefusal(new Error('rpc error', { cause })));
  t.deepEqual(requestReason(Object.assign(new Error('reworded'), body)), reason);
});
