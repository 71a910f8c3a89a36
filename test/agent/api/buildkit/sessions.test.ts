import test from 'ava';
import { type Session, Sessions } from '../../../../agent/api/buildkit/sessions.ts';
import { ManualClock } from '../../../support/manual-clock.ts';

const never = new AbortController().signal;

function session(id: string): Session & { end: () => void } {
  const closed = new AbortController();
  return {
    id,
    name: '',
    sharedKey: '',
    offers: () => true,
    call: () => {
      throw new Error('not called here');
    },
    closed: closed.signal,
    end: () => closed.abort(),
  };
}

test('a build finds a session that is already open or opens shortly afterwards', async (t) => {
  const sessions = new Sessions(new ManualClock());
  const early = sessions.wait('a', never);
  const a = session('a');
  sessions.add(session('b'));
  sessions.add(a);
  t.is(await early, a);
  t.is(await sessions.wait('a', never), a);
});

test('waiting for a missing or closed session fails within the timeout', async (t) => {
  const clock = new ManualClock();
  const sessions = new Sessions(clock);
  const a = session('a');
  sessions.add(a);
  a.end();
  const ended = t.throwsAsync(sessions.wait('a', never), { message: /no active session for a/ });
  await clock.advance(15_000);
  await ended;
});

test('a cancelled build stops waiting for its session', async (t) => {
  const sessions = new Sessions(new ManualClock());
  const cancel = new AbortController();
  const waiting = sessions.wait('a', cancel.signal);
  cancel.abort(new Error('enough'));
  await t.throwsAsync(waiting, { message: 'enough' });
});

test("closing a session's old connection does not close its new one", async (t) => {
  const sessions = new Sessions(new ManualClock());
  const [old, renewed] = [session('a'), session('a')];
  sessions.add(old);
  sessions.add(renewed);
  old.end();
  t.is(await sessions.wait('a', never), renewed);
});
