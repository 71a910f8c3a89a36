import test from 'ava';
import { aborted } from '../../../shared/async/abort.ts';
import { finishAll, finishOrCancelAll } from '../../../shared/async/finish-all.ts';
import { settle } from '../../support/manual-clock.ts';

test('finishAll() rejects with the earliest error after the last step has settled', async (t) => {
  const slow = Promise.withResolvers<void>();
  const errors: string[] = [];
  finishAll([slow.promise, Promise.reject(new Error('first'))]).catch(({ message }) =>
    errors.push(message),
  );
  await settle();
  t.deepEqual(errors, []);
  slow.reject(new Error('second'));
  await settle();
  t.deepEqual(errors, ['first']);
});

test('finishOrCancelAll() cancels the other steps after a failure, and not after a success', async (t) => {
  const { signal } = new AbortController();
  const failing = finishOrCancelAll(signal, (within) => [
    aborted(within).then(() => Promise.reject(new Error('cancelled'))),
    Promise.reject(new Error('first')),
  ]);
  await t.throwsAsync(failing, { message: 'first' });
  const [within] = await finishOrCancelAll(signal, (own) => [Promise.resolve(own)]);
  t.false(within.aborted);
});
