// Describes the failures of a service in sentences that the CLI and the dashboard share.

import { plainError } from '../reasons/plain-error.ts';
import { taskJsonReason } from '../reasons/read.ts';
import type { FailedSlotJson, FailuresJson } from './api/advice.ts';

/** Returns a summary such as `at least 4 recent failures in 2 replicas`. */
export function failureSummary({ Failures, Truncated, Slots, MoreSlots }: FailuresJson): string {
  const replicas = Slots.length + MoreSlots;
  const count = `${Truncated ? 'at least ' : ''}${Failures} recent failure${Failures === 1 ? '' : 's'}`;
  return replicas === 1 ? count : `${count} in ${replicas} replicas`;
}

/** Returns why a task failed, such as `exit code 139 (SIGSEGV)`. */
export function causeText(slot: FailedSlotJson): string {
  const { Cause, ExitCode, Signal, MemoryLimitBytes, Error: message } = slot;
  const reason = taskJsonReason({ ...slot, Err: message });
  const exit = `exit code ${ExitCode}${Signal === undefined ? '' : ` (${Signal})`}`;
  switch (Cause) {
    case 'exit': {
      if (ExitCode === 0) return `${exit}: the process finished, but a service must keep running`;
      return reason?.code === 'exited' && reason.error ? `${exit}: ${reason.error}` : exit;
    }
    case 'out-of-memory': {
      if (reason?.code === 'out-of-memory' && reason.isNodeFull)
        return `${exit}: out of memory on the node`;
      const limit =
        MemoryLimitBytes === undefined
          ? 'no memory limit'
          : `limit ${Math.round(MemoryLimitBytes / 2 ** 20)} MiB`;
      return `${exit}: out of memory (${limit})`;
    }
    case 'unhealthy':
      return reason?.code === 'unhealthy' && reason.output
        ? `health check failed: ${reason.output}`
        : 'health check failed';
    case 'rejected':
      return `rejected: ${plainError(message)}`;
    default:
      return plainError(message);
  }
}

/** Returns what follows a failure, such as `next attempt in 12s (backoff 30s)`. `now` is the manager's time. */
export function outcomeText(slot: FailedSlotJson, now: string): string {
  const { Outcome, BackoffMs = 0, NextAttempt = now } = slot;
  if (Outcome !== 'waiting') return OUTCOMES[Outcome] ?? Outcome;
  const inSeconds = Math.ceil((Date.parse(NextAttempt) - Date.parse(now)) / 1000);
  const backoff = BackoffMs < 950 ? (BackoffMs / 1000).toFixed(1) : Math.round(BackoffMs / 1000);
  return `next attempt in ${Math.max(0, inSeconds)}s (backoff ${backoff}s)`;
}

const OUTCOMES: Readonly<Record<string, string>> = {
  starting: 'the replica is starting again',
  running: 'the replica is running again',
  kept: 'the previous task keeps running',
  completed: 'a replacement has completed',
  stopped: 'no replacement is needed',
  abandoned: 'the restart policy allows no further attempt',
  paused: 'the update is paused: deploy again to repeat the step',
  superseded: 'the service has been deployed again or rolled back',
};
