import test from 'ava';
import { isChangedOrRemoved, retryConflicts } from '../../../shared/async/retry-conflicts.ts';
import { type ErrorCode, ShoalError } from '../../../shared/errors.ts';
import { ManualClock } from '../../support/manual-clock.ts';

/** Returns a write that fails with each of the codes in turn, and then returns the number of its attempts. */
function failing(...codes: ErrorCode[]): () => Promise<number> {
  let attempts = 0;
  return () => {
    const code = codes[attempts++];
    if (code === undefined) return Promise.resolve(attempts);
    return Promise.reject(new ShoalError(code, `attempt ${attempts}`));
  };
}

const conflicts = (count: number) => failing(...Array<ErrorCode>(count).fill('out-of-sequence'));

test('retryConflicts() throws the last conflict when its attempts run out', async (t) => {
  t.is(await retryConflicts(conflicts(4)), 5);
  await t.throwsAsync(retryConflicts(conflicts(9)), { message: 'attempt 5' });
  await t.throwsAsync(retryConflicts(conflicts(9), { attempts: 7 }), { message: 'attempt 7' });
});

test('retryConflicts() repeats only the errors that count as conflicts', async (t) => {
  for (const code of ['unknown-outcome', 'not-found'] as const)
    await t.throwsAsync(retryConflicts(failing(code)), { code });
  const write = failing('not-found', 'out-of-sequence');
  t.is(await retryConflicts(write, { isConflict: isChangedOrRemoved }), 3);
  await t.throwsAsync(retryConflicts(conflicts(1), { isConflict: () => Promise.resolve(false) }));
});

test('retryConflicts() pauses between attempts until its signal aborts', async (t) => {
  const clock = new ManualClock();
  const stop = new AbortController();
  const pause = { clock, delayMs: 100, signal: stop.signal };
  const finished = retryConflicts(conflicts(2), { pause }).then(() => clock.monotonicMs());
  const cancelled = t.throwsAsync(retryConflicts(conflicts(4), { pause }), { message: 'stop' });
  await clock.advance(250);
  stop.abort(new Error('stop'));
  t.is(await finished, 200);
  await cancelled;
});
