import { existsSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import test, { type ExecutionContext } from 'ava';
import type { Container } from '../../../../agent/containers/runtime/types.ts';
import { PausedUsers } from '../../../../agent/containers/volume/io/paused-users.ts';
import { ShoalError } from '../../../../shared/errors.ts';
import { silentLog } from '../../../../shared/log.ts';
import { containerConfig } from '../../../support/container-config.ts';
import { ManualClock } from '../../../support/manual-clock.ts';
import { partialFake } from '../../../support/partial-fake.ts';
import { until } from '../../../support/until.ts';

const never = new AbortController().signal;

/** Backs up the volume of a container that cannot be resumed until `host.isReachable` is set. */
async function leftPaused(t: ExecutionContext) {
  const directory = await mkdtemp(join(tmpdir(), 'shoal-paused-'));
  t.teardown(() => rm(directory, { recursive: true }));
  const config = containerConfig('');
  const host = { status: 'running' as Container['state']['status'], isReachable: false };
  const runtime = {
    list: async () => [
      partialFake<Container>({
        config,
        state: partialFake<Container['state']>({ status: host.status, startedAtMs: 1 }),
      }),
    ],
    async pause() {
      host.status = 'paused';
    },
    async unpause() {
      if (!host.isReachable) throw new ShoalError('unavailable', 'containerd is not running');
      host.status = 'running';
    },
  };
  const errors: string[] = [];
  const log = { ...silentLog, error: (message: string) => void errors.push(message) };
  const deps = { runtime, marker: join(directory, 'paused'), clock: new ManualClock(), log };
  const users = new PausedUsers(deps);
  const read = () => Readable.from([]);
  const backUp = () => Array.fromAsync(users.whilePaused(() => true, 3_600_000, never, read));
  await backUp();
  t.is(host.status, 'paused');
  return { host, deps, errors, backUp };
}

for (const next of ['backup', 'daemon', 'retry']) {
  test(`the next ${next} resumes a container that a backup could not resume`, async (t) => {
    const { host, deps, backUp } = await leftPaused(t);
    host.isReachable = true;
    if (next === 'retry') await deps.clock.advance(5_000);
    else await (next === 'backup' ? backUp() : new PausedUsers(deps).recover());
    await until('the marker to be removed', async () => !existsSync(deps.marker));
    t.is(host.status, 'running');
  });
}

test('the retries end with an error, and the next daemon still resumes the container', async (t) => {
  const { host, deps, errors } = await leftPaused(t);
  await deps.clock.advance(2 * 3_600_000);
  t.is(errors.length, 1);
  t.regex(errors[0] ?? '', /docker unpause/);
  host.isReachable = true;
  await deps.clock.advance(60_000);
  t.is(host.status, 'paused');
  await new PausedUsers(deps).recover();
  t.is(host.status, 'running');
});
