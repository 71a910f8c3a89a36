import test from 'ava';
import { Lifetime } from '../../../../agent/host/process/lifetime.ts';
import { aborted } from '../../../../shared/async/abort.ts';
import { silentLog } from '../../../../shared/log.ts';

test('disposal stops background work and runs the cleanup steps in reverse order', async (t) => {
  const lifetime = new Lifetime(silentLog);
  const steps: string[] = [];
  lifetime.defer(() => void steps.push('first'));
  lifetime.background(
    aborted(lifetime.signal).then(() => void steps.push('loop')),
    'the loop failed',
  );
  lifetime.defer(() => void steps.push('last'));
  await lifetime[Symbol.asyncDispose]();
  t.deepEqual(steps, ['last', 'loop', 'first']);
});

test('a failure of background work is logged only before the shutdown', async (t) => {
  const errors: unknown[] = [];
  const lifetime = new Lifetime({ ...silentLog, error: (...entry) => errors.push(entry) });
  const early = Promise.reject(new Error('no space left'));
  lifetime.background(early, 'early');
  lifetime.background(
    aborted(lifetime.signal).then(() => lifetime.signal.throwIfAborted()),
    'late',
  );
  await Promise.allSettled([early]);
  t.false(lifetime.signal.aborted);
  await lifetime[Symbol.asyncDispose]();
  t.deepEqual(errors, [['early', { error: 'no space left' }]]);
});
