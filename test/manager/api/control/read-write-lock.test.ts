import test from 'ava';
import { ReadWriteLock } from '../../../../manager/api/control/read-write-lock.ts';

test('exclusive holders run one at a time and in order, even after one fails', async (t) => {
  const turns = new ReadWriteLock();
  const log: string[] = [];
  const take = (name: string, fail = false) =>
    turns.exclusive(async () => {
      log.push(`${name} in`);
      await Promise.resolve();
      log.push(`${name} out`);
      if (fail) throw new Error(name);
      return name;
    });
  const outcomes = await Promise.allSettled([take('a'), take('b', true), take('c')]);
  t.deepEqual(log, ['a in', 'a out', 'b in', 'b out', 'c in', 'c out']);
  t.deepEqual(
    outcomes.map(({ status }) => status),
    ['fulfilled', 'rejected', 'fulfilled'],
  );
});

test('a canceled waiter never runs, and the queue is bounded', async (t) => {
  const turns = new ReadWriteLock(2);
  const { promise, resolve: open } = Promise.withResolvers<void>();
  const first = turns.exclusive(() => promise);
  await Promise.resolve();
  const stop = new AbortController();
  let done = false;
  const second = turns.exclusive(async () => {
    done = true;
  }, stop.signal);
  const third = turns.exclusive(async () => 'third');
  await t.throwsAsync(
    turns.exclusive(async () => undefined),
    { code: 'resource-exhausted' },
  );
  stop.abort();
  open();
  await first;
  await t.throwsAsync(second, { name: 'AbortError' });
  t.false(done);
  t.is(await third, 'third');
});

test('shared holders run concurrently and never overtake an exclusive holder', async (t) => {
  const turns = new ReadWriteLock();
  const log: string[] = [];
  const doors = new Map<string, () => void>();
  const visit = (name: string) => async () => {
    log.push(name);
    await new Promise<void>((resolve) => doors.set(name, resolve));
  };
  const settled = () => new Promise(setImmediate);
  const all = [
    turns.shared(visit('a')),
    turns.shared(visit('b')),
    turns.exclusive(visit('C')),
    turns.shared(visit('d')),
    turns.shared(visit('e')),
  ];
  await settled();
  t.deepEqual(log, ['a', 'b']);
  doors.get('a')?.();
  await settled();
  t.deepEqual(log, ['a', 'b'], 'one of them is still inside');
  doors.get('b')?.();
  await settled();
  t.deepEqual(log, ['a', 'b', 'C']);
  doors.get('C')?.();
  await settled();
  t.deepEqual(log, ['a', 'b', 'C', 'd', 'e']);
  doors.get('d')?.();
  doors.get('e')?.();
  await Promise.all(all);
});
