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
  updateReason,
} from '../../../shared/reasons/read.ts';
import {
  errorFields,
  messageFields,
  problemFields,
  stopFields,
  withErrorText,
} from '../../../shared/reasons/write.ts';
import { fromStatus, toStatus } from '../../../shared/rpc/status.ts';

const OUT_OF_MEMORY: Reason = { code: 'out-of-memory', exitCode: 137 };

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
  t.deepEqual(
    taskReason({ ...status, err: 'task: non-zero exit (2)' }),
    other('task: non-zero exit (2)'),
  );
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
    t.deepEqual(taskReason({ ...status, reason }), other(status.err), JSON.stringify(change));
  }
});

test('a refusal of the availability rule is found inside other reasons', (t) => {
  const refusal: Reason = { code: 'node-in-doubt', task: 'db.1', override: 'add --allow-downtime' };
  const waiting = (cause: Reason): Reason => ({
    code: 'update-waiting',
    progress: { code: 'update-running' },
    obstacle: { code: 'stop-refused', cause },
  });
  t.true(isAvailabilityRefusal(waiting(refusal)));
  t.false(isAvailabilityRefusal(waiting({ code: 'step-unfinished', service: 'db' })));
  t.true(isAvailabilityRefusal(updateReason(messageFields(waiting(refusal)))));
  t.true(isAvailabilityRefusal(moveReason(problemFields(refusal))));
  t.false(isAvailabilityRefusal(moveReason({ problem: 'h2 is down' })));
});

test('the refusal of a request keeps its code through an RPC and a response', (t) => {
  const reason: Reason = { code: 'secret-retained', secret: 'schlüssel' };
  const { metadata, ...status } = toStatus(new ReasonError('invalid-argument', reason));
  const cause = fromStatus({ ...status, metadata: (key) => metadata[key] });
  const body = reasonField(carriedRefusal(new Error('rpc error', { cause })));
  t.deepEqual(requestReason(Object.assign(new Error('reworded'), body)), reason);
});
