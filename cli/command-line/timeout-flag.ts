import { parseDuration } from '../../shared/docker/duration.ts';
import { UsageError } from './arguments.ts';
import type { Flags } from './command.ts';

const DEFAULT_TIMEOUT_MS = 900_000;

/** Flags of the commands that wait for services to converge. */
export const TIMEOUT_FLAG = {
  timeout: {
    value: 'DURATION',
    about: 'Maximum time to wait for the services to converge (default: 15m)',
  },
} as const satisfies Flags;

export function parseTimeoutMs(timeout: string | undefined): number {
  const ms = timeout === undefined ? DEFAULT_TIMEOUT_MS : parseDuration(timeout);
  if (ms === undefined) {
    throw new UsageError(`invalid --timeout "${timeout}": expected a duration, for example 90s`);
  }
  return ms;
}
