// Reads the log that explains the failure of a release, before its undo removes the service together with that log.

import { sleepOrAbort } from '../../../shared/clock.ts';
import { LogSubscription } from '../../../shared/gen/shoal/v1/logs.ts';
import type { Release } from '../../../shared/gen/shoal/v1/objects.ts';
import { logExcerpt, SEARCHED_LINES } from '../../../shared/model/replica/log-excerpt.ts';
import { LogTail } from '../../../shared/model/replica/log-tail.ts';
import type { LogBroker } from '../../api/logs/broker.ts';
import type { LeaderDeps } from '../../model/loop/loop.ts';

export type FailedLogDeps = Pick<LeaderDeps, 'store' | 'clock'> &
  Readonly<{ logs?: Pick<LogBroker, 'subscribe'> }>;

const KEPT_LINES = 20;
/** The undo waits for the log, so a node that does not respond must not delay it for long. */
const TIMEOUT_MS = 2_000;

/** Returns the last log lines of a task whose service an undo would remove. The logs of other tasks stay on their nodes. */
export async function readFailedLog(
  { store, clock, logs }: FailedLogDeps,
  { services }: Release,
  taskId: string,
): Promise<string | undefined> {
  const serviceId = store.get('task', taskId)?.serviceId;
  const isRemoved = services.some((one) => one.serviceId === serviceId && one.undoSpecId === '');
  if (logs === undefined || !isRemoved) return undefined;
  const tail = new LogTail(SEARCHED_LINES);
  const ended = new AbortController();
  const options = { stdout: true, stderr: true, tail: SEARCHED_LINES };
  const request = LogSubscription.fromPartial({ selector: { taskIds: [taskId] }, options });
  const read = async () => {
    for await (const { messages } of logs.subscribe(request, ended.signal))
      for (const message of messages) tail.push(message);
  };
  // The log only adds to the failure's message, so the lines that have arrived before an error are enough.
  await Promise.race([
    read().catch(() => undefined),
    sleepOrAbort(clock, TIMEOUT_MS, ended.signal),
  ]);
  ended.abort();
  return logExcerpt(tail.lines, KEPT_LINES).join('\n') || undefined;
}
