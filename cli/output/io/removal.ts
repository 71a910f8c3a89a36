// Names the cluster before a removal, so that a user with several clusters notices the wrong one.
import { printable } from '../../../shared/text/text.ts';
import type { Flags } from '../../command-line/command.ts';
import type { Engine } from '../../engine/io/engine.ts';
import { confirm } from '../../terminal/io/confirm.ts';
import { printNote } from './output.ts';

type Target = Pick<Engine, 'context' | 'url'>;

export const YES = {
  yes: { short: 'y', about: 'Do not prompt for confirmation' },
} as const satisfies Flags;

/** Reports a removal on stderr, because scripts read stdout. `subject` is a phrase such as `stack shop`. */
export function announceRemoval(engine: Target, subject: string): void {
  printNote(`Removing ${fromCluster(engine, subject)}\n`);
}

/** Prompts before a removal, unless the user has passed `--yes`. Throws if the user declines. */
export async function confirmRemoval(
  engine: Target,
  subject: string,
  isConfirmed = false,
): Promise<void> {
  if (isConfirmed) return announceRemoval(engine, subject);
  if (!(await confirm(`Permanently remove ${fromCluster(engine, subject)}?`, '--yes')))
    throw new Error('nothing was removed');
}

function fromCluster({ context, url }: Target, subject: string): string {
  return printable(
    `${subject} from ${context === undefined ? `the cluster at ${url}` : `cluster "${context}" (${url})`}`,
  );
}
