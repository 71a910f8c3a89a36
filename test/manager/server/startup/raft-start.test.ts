// The start of a manager whose log lacks entries that it has acknowledged.
import { existsSync, mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { EMPTY_CONF } from '../../../../manager/raft/core/conf-change.ts';
import { readLogOwner } from '../../../../manager/raft/io/log-owner.ts';
import { openLog } from '../../../../manager/raft/io/open-log.ts';
import { DEFAULT_COMPACTION } from '../../../../manager/raft/node/compaction.ts';
import {
  DEFAULT_TIMING,
  type NodeStart,
  prepare,
  recordLostEntries,
} from '../../../../manager/raft/node/node-start.ts';
import { prepareRaftStart } from '../../../../manager/server/startup/io/raft-start.ts';
import { ShoalError } from '../../../../shared/errors.ts';
import { silentLog } from '../../../../shared/log.ts';
import type { ManagerMode, ManagerStart } from '../../../../shared/process/manager-start.ts';
import { id, member } from '../../raft/member-ids.ts';

type Arguments = Parameters<typeof prepareRaftStart>;

const RUN: ManagerMode = { kind: 'run', remotes: ['b:2377'] };
const JOINED = { kind: 'join', member: member('d'), members: [] } as const;
const noQuorum = () => Promise.reject(new ShoalError('unavailable', 'there is no leader'));

function outdatedManager(t: ExecutionContext, voters: readonly string[]) {
  const directory = mkdtempSync(join(tmpdir(), 'shoal-raft-start-'));
  t.teardown(() => rmSync(directory, { recursive: true }));
  const open = (start: NodeStart, then?: (log: ReturnType<typeof openLog>) => void) => {
    const log = openLog(directory);
    try {
      const config = { clusterId: 'c', timing: DEFAULT_TIMING, compaction: DEFAULT_COMPACTION };
      prepare({ ...config, start }, log);
      then?.(log);
    } finally {
      log.close();
    }
  };
  open({ kind: 'bootstrap', member: member('a'), state: [] }, (log) =>
    recordLostEntries(log, { ...EMPTY_CONF, voters: voters.map(id) }),
  );
  const start = (mode: ManagerMode, joinCluster: Arguments[4]) =>
    prepareRaftStart(
      { log: silentLog } as Arguments[0],
      { mode } as ManagerStart,
      directory,
      new AbortController().signal,
      joinCluster,
    );
  return { directory, open, start };
}

test('the manager joins as a new member, and only then deletes its log', async (t) => {
  const { directory, start } = outdatedManager(t, ['a', 'b', 'c']);
  const result = await start(RUN, async () => {
    t.true(existsSync(join(directory, 'notes')));
    return JOINED;
  });
  t.deepEqual([result, readdirSync(directory)], [JOINED, []]);
});

test('without a quorum, the manager keeps its log and cannot vote with it', async (t) => {
  const { open, start } = outdatedManager(t, ['a', 'b', 'c']);
  await t.throwsAsync(start(RUN, noQuorum), { message: 'there is no leader' });
  t.throws(() => open({ kind: 'restart' }), { message: /lost acknowledged entries/ });
  t.is(await start(RUN, async () => JOINED), JOINED);
});

test('the last manager can force a new cluster from such a log, and restart later', async (t) => {
  const { open, start } = outdatedManager(t, ['a', 'b', 'c']);
  t.like(await start({ kind: 'force-new' }, noQuorum), { kind: 'force-new' });
  open({ kind: 'force-new', member: member('a') });
  t.deepEqual(await start(RUN, noQuorum), { kind: 'restart' });
});

test('one of two managers restarts with its log, because no quorum exists without it', async (t) => {
  const { directory, open, start } = outdatedManager(t, ['a', 'b']);
  t.deepEqual(await start(RUN, noQuorum), { kind: 'restart' });
  open({ kind: 'restart' });
  t.is(readLogOwner(directory)?.lostEntries, undefined);
});
