import test from 'ava';
import { revalidate } from '../../../../agent/api/access/revalidate.ts';
import { type Caller, SOCKET_CALLER } from '../../../../shared/access/caller.ts';
import { ShoalError } from '../../../../shared/errors.ts';
import { ManualClock } from '../../../support/manual-clock.ts';

const caller: Caller = { ...SOCKET_CALLER, name: 'olga', role: 'operator', way: 'token' };

function open() {
  const clock = new ManualClock();
  const ended = new AbortController();
  const state = { result: caller as Caller | Error, checks: 0, isOpen: true };
  revalidate(clock, {
    caller,
    identify: async () => {
      state.checks += 1;
      if (state.result instanceof Error) throw state.result;
      return state.result;
    },
    signal: ended.signal,
    disconnect: () => {
      state.isOpen = false;
      ended.abort();
    },
  });
  const pass = async (seconds: number) => {
    for (let i = 0; i < seconds; i++) await clock.advance(1_000);
  };
  return { state, ended, pass };
}

for (const [change, result, staysOpen] of [
  ['a higher role', { ...caller, role: 'admin' }, true],
  ['a lower role', { ...caller, role: 'viewer' }, false],
  ['the loss of the hosts permission', { ...caller, mayUseHosts: false }, false],
  ['a new scope', { ...caller, scope: [{ prefixes: ['shop_'], labels: [] }] }, false],
  ['an expired credential', new ShoalError('unauthenticated', 'expired'), false],
  ['a certificate without a user', new ShoalError('permission-denied', 'no user'), false],
] as const) {
  test(`revalidate() ${staysOpen ? 'keeps' : 'closes'} a request after ${change}`, async (t) => {
    const { state, pass } = open();
    await pass(40);
    t.true(state.isOpen);
    state.result = result;
    await pass(1);
    t.is(state.isOpen, staysOpen);
  });
}

test('revalidate() tolerates a restart of the manager, but not a long outage', async (t) => {
  const { state, pass } = open();
  state.result = new ShoalError('unavailable', 'the manager is not up');
  await pass(29);
  t.true(state.isOpen);
  await pass(1);
  t.false(state.isOpen);
});

test('revalidate() stops when the request ends', async (t) => {
  const { state, ended, pass } = open();
  ended.abort();
  await pass(60);
  t.like(state, { checks: 0, isOpen: true });
});
