import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import test from 'ava';
import { NoDaemonError } from '../../../cli/engine/io/connection.ts';
import { EngineError } from '../../../cli/engine/io/engine.ts';
import { joinCluster } from '../../../cli/provision/io/join.ts';
import { messageOf } from '../../../shared/errors.ts';
import { reasonField } from '../../../shared/reasons/encoding.ts';
import { CLI } from '../../support/cli.ts';
import { EngineHost } from '../../support/engine-host.ts';
import { ManualClock, settle } from '../../support/manual-clock.ts';

const { Reason } = reasonField({ code: 'join-unanswered', error: 'no leader' });
const NO_LEADER = new EngineError(503, 'no leader', true, Reason);

/** Waits for up to a minute to join through a daemon that first fails with each of `errors`. */
async function joinAfter(errors: Error[], signal?: AbortSignal) {
  const clock = new ManualClock();
  const lines: string[] = [];
  const post = async <T>() => {
    const error = errors.shift();
    if (error !== undefined) throw error;
    return undefined as T;
  };
  const wait = { timeoutMs: 60_000, clock, report: (line: string) => void lines.push(line) };
  const result = joinCluster({ post, signal }, {}, wait).then(() => 'joined', messageOf);
  for (let second = 0; second <= 60; second++) {
    await settle();
    await clock.advance(1_000);
  }
  return { result: await result, lines };
}

test('a join waits for the daemon and for a leader, and reports each cause once', async (t) => {
  t.deepEqual(await joinAfter([new NoDaemonError('no daemon'), NO_LEADER, NO_LEADER]), {
    result: 'joined',
    lines: ['Waiting for up to 1m to join: no daemon', 'Waiting for up to 1m to join: no leader'],
  });
});

test('the wait ends at its timeout, and when it is cancelled', async (t) => {
  const { result, lines } = await joinAfter(new Array(100).fill(NO_LEADER));
  t.deepEqual([result, lines.length], ['this node did not join within 1m: no leader', 2]);
  t.not((await joinAfter([NO_LEADER], AbortSignal.abort())).result, 'joined');
});

test('a wrong token and another cluster end the wait at once', async (t) => {
  for (const error of [new EngineError(403, 'wrong token'), new EngineError(503, 'other cluster')])
    t.deepEqual(await joinAfter([error]), { result: error.message, lines: [] });
});

test("node join sends all addresses, and accepts only the membership in the token's cluster", async (t) => {
  const host = await EngineHost.start();
  t.teardown(() => host.close());
  const join = (token: string, first = 'h1') =>
    promisify(execFile)(process.execPath, [
      ...[CLI, '--host', `unix://${host.socketPath}`, 'node', 'join', '--wait'],
      ...['--token', token, first, 'h2:3377'],
    ]);
  host.ownJoinToken = 'SWMTKN-1-own-secret';
  t.regex((await join(host.ownJoinToken)).stdout, /already in the cluster/);
  await t.throwsAsync(join(host.ownJoinToken, 'h1,h3'), { message: /invalid address "h1,h3"/ });
  t.deepEqual(host.membershipCalls, []);
  await t.throwsAsync(join('SWMTKN-1-other-secret'), { message: /already part of a swarm/ });
  t.like(host.membershipCalls, [['join', { remoteAddresses: ['h1', 'h2:3377'] }]]);
});
