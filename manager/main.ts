// The entry point of the manager process. It opens the subsystems, starts them in order, and waits for a signal.

import { text } from 'node:stream/consumers';
import { aborted } from '../shared/async/abort.ts';
import { messageOf } from '../shared/errors.ts';
import { consoleLog } from '../shared/io/console-log.ts';
import { NewerFormatError } from '../shared/migrations/format.ts';
import { trimWhenIdle } from '../shared/process/io/idle-trim.ts';
import type { ManagerStart } from '../shared/process/manager-start.ts';
import { openLeader } from './server/leader/open.ts';
import { openRpc } from './server/rpc/open.ts';
import { openReplica } from './server/startup/open.ts';

/**
 * A manager with more agent sessions than this never counts as idle, and leaves garbage collection to V8. Heartbeats
 * allocate continuously, and a full collection would pause all sessions.
 */
const IDLE_MAX_SESSIONS = 100;

async function main(): Promise<void> {
  // shoald starts a joining manager early, and sends the input once the node's paths work. It can exit before that.
  const input = await text(process.stdin);
  if (input === '') return;
  const start = JSON.parse(input) as ManagerStart;
  const stop = new AbortController();
  for (const name of ['SIGTERM', 'SIGINT'] as const)
    process.once(name, () => stop.abort(new Error(name)));
  const log = consoleLog('info', { program: 'manager', node: start.nodeId });

  await using replica = await openReplica({ start, log, stop, fatal: die });
  await replica.catchUp();
  const rpc = openRpc({ start, log });
  const leader = openLeader({ start, log });

  const shutdown = new AbortController();
  const running = Promise.all([
    rpc.services.run(shutdown.signal),
    leader.run(shutdown.signal),
    rpc.announce(shutdown.signal),
    replica.followSettings(shutdown.signal),
  ]);
  await rpc.listen();
  trimWhenIdle(() => rpc.services.dispatcher.nodes().length > IDLE_MAX_SESSIONS);
  log.info('manager is up', { address: start.advertiseAddress });

  await aborted(stop.signal);
  log.info('manager is shutting down');
  await leader.resign();
  shutdown.abort(new Error('the manager is shutting down'));
  await running;
  await rpc.close();
  await replica.lingerIfRemoved();
}

function die(error: Error): never {
  const reason = error instanceof NewerFormatError ? error.message : (error.stack ?? error.message);
  process.stderr.write(`shoal-manager: ${reason}\n`);
  process.exit(1);
}

main().then(
  () => process.exit(0),
  (error) => die(error instanceof Error ? error : new Error(messageOf(error))),
);
