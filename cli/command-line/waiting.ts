import { parseDuration } from '../../shared/docker/duration.ts';
import { UsageError } from './arguments.ts';
import type { Flags } from './command.ts';

const WAIT_MS = 900_000;

/** Flags of the commands that wait for services to converge. */
export const WAITING = {
  timeout: { value: 'DURATION', about: 'Give up when it takes longer (default: 15m)' },
} as const satisfies Flags;

export function withinMs(timeout: string | undefined): number {
  const ms = timeout === undefined ? WAIT_MS : parseDuration(timeout);
  if (ms === undefined) {
    throw new UsageError(`--timeout is a duration, for example 90s, not "${timeout}"`);
  }
  return ms;
}
