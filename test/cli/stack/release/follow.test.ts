import test from 'ava';
import { Engine } from '../../../../cli/engine/io/engine.ts';
import { followRelease } from '../../../../cli/stack/release/follow.ts';
import { reportingOf } from '../../../../cli/stack/report/reporting.ts';
import type { ReleaseJson } from '../../../../shared/docker/api/release.ts';

test('a release that waits for a lost node reports its pause without naming an update', async (t) => {
  const Message = 'shop_new: waiting for a task of shop_old to exit';
  const paused: Partial<ReleaseJson> = {
    ...{ Stack: 'shop', Number: 2, Kind: 'deploy', State: 'paused', Message },
    ...{ Services: [], Warnings: [] },
  };
  // The client has no reason to read a release that is already paused.
  const engine = new Engine('unix:///nonexistent/shoal.sock');
  const options = {
    signal: new AbortController().signal,
    detach: false,
    reporting: reportingOf({}),
  };
  await t.throwsAsync(followRelease(engine, paused as ReleaseJson, options), {
    message: `${Message}\nRelease 2 is paused. It continues automatically once the cause is resolved. To check it, run "shoal stack history shop".`,
  });
});
