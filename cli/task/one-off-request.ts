// Converts the arguments of `shoal run` as `docker compose run` does.

import type { ServiceJson } from '../../shared/docker/api/swarm.ts';
import { splitCommand } from '../../shared/project/compose/command-words.ts';
import { UsageError } from '../command-line/arguments.ts';

type Words = readonly string[];

/** Returns the entrypoint and the arguments of a one-off task. An empty list keeps the service's value. */
export function commandOf(
  entrypoint: string | undefined,
  words: Words,
): Readonly<{ Command: Words; Args: Words }> {
  if (entrypoint === undefined) return { Command: [], Args: words };
  const split = splitCommand(entrypoint);
  if (split === undefined || split.operator !== undefined)
    throw new UsageError(
      `invalid --entrypoint "${entrypoint}": expected a command without shell operators, and with closed quotes`,
    );
  if (split.words.length > 0) return { Command: split.words, Args: words };
  if (words.length === 0) throw new UsageError('an empty --entrypoint requires a command');
  // A spec cannot clear the image's entrypoint, but it can replace the entrypoint with the command.
  return { Command: words, Args: [] };
}

/** Completes each name without a value from `environment`. A name that is not set there is omitted. */
export function variablesOf(
  given: Words,
  environment: Readonly<Record<string, string | undefined>>,
): Words {
  return given.flatMap((entry) => {
    if (entry.includes('=')) return entry;
    return Object.hasOwn(environment, entry) ? `${entry}=${environment[entry]}` : [];
  });
}

/** Returns a warning if a one-off task would have another version than the replicas of its service can have. */
export function updateWarning({ Spec, UpdateStatus }: ServiceJson): string | undefined {
  const state = UpdateStatus?.State;
  if (state !== 'updating' && state !== 'paused') return undefined;
  return `the update of ${Spec.Name} is ${state === 'paused' ? state : 'in progress'}: the one-off task has the new version, but replicas can still have the old one`;
}
