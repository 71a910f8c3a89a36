import { existsSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import test from 'ava';
import type { Container } from '../../../../agent/containers/runtime/types.ts';
import { PausedUsers } from '../../../../agent/containers/volume/io/paused-users.ts';
import { ShoalError } from '../../../../shared/errors.ts';
import { silentLog } from '../../../../shared/log.ts';
import { containerConfig } from '../../../support/container-config.ts';
import { ManualClock } from '../../../support/manual-clock.ts';
import { partialFake } from '../../../support/partial-fake.ts';
import { until } from '../../../support/until.ts';

const never = new AbortController().signal;

for (const next of ['backup', 'daemon', 'retry']) {
  test(`the next ${next} resumes a container that a backup could not resume`, async (t) => {
    const directory = await mkdtemp(join(tmpdir(), 'shoal-paused-'));
    t.teardown(() => rm(directory, { recursive: true }));
    const config = containerConfig('');
    let status: Container['state']['status'] = 'running';
    let isReachable = false;
    const runtime = {
      list: async () => [
        partialFake<Container>({
          config,
          state: partialFake<Container['state']>({ status, startedAtMs: 1 }),
        }),
      ],
      async pause() {
        status = 'paused';
      },
      async unpause() {
        if (!isReachable) throw new ShoalError('unavailable', 'containerd is not running');
        status = 'running';
      },
    };
    const clock = new ManualClock();
    const deps = { runtime, marker: join(directory, 'paused'), clock, log: silentLog };
    const users = new PausedUsers(deps);
    const read = () => Readable.from([]);
    const backUp = () => Array.fromAsync(users.whilePaused(() => true, 3_600_000, never, read));
    await backUp();
    t.is<string, string>(status, 'paused');
    isReachable = true;
    if (next === 'retry') await clock.advance(5_000);
    else await (next === 'backup' ? backUp() : new PausedUsers(deps).recover());
    await until('the marker to be removed', async () => !existsSync(deps.marker));
    t.is<string, string>(status, 'running');
  });
}
