import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test from 'ava';
import {
  beginForcedRecovery,
  finishForcedRecovery,
} from '../../../../manager/server/startup/io/forced-recovery.ts';
import { Volume } from '../../../../shared/gen/shoal/v1/objects.ts';
import type { ManagerMode } from '../../../../shared/process/manager-start.ts';
import { storeFixture } from '../../../support/store.ts';

test('the volumes are marked once, even if the forced start crashes first', async (t) => {
  const stateDir = await mkdtemp(join(tmpdir(), 'shoal-forced-'));
  t.teardown(() => rm(stateDir, { recursive: true }));
  const replication = { epoch: 1, copies: ['a', 'b'], current: ['a'], formatted: true };
  const fixture = await storeFixture({
    volume: [Volume.fromPartial({ id: 'v', spec: { name: 'v' }, replication })],
  });
  const restart = async () => {
    const mode: ManagerMode = { kind: 'run', remotes: [] };
    await beginForcedRecovery({ stateDir, mode });
    await finishForcedRecovery(fixture, { stateDir, mode }, new AbortController().signal);
    return fixture.store.get('volume', 'v')?.replication;
  };
  t.like(await restart(), { unverified: false });
  await beginForcedRecovery({ stateDir, mode: { kind: 'force-new' } });
  const marked = await restart();
  t.like(marked, { unverified: true });
  t.is(await restart(), marked);
});
