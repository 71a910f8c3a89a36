import type { FileChoices } from '../../../shared/project/resolve/bind-conflicts.ts';
import type { ImageRules } from '../../../shared/project/resolve/image-choice.ts';
import { UsageError } from '../../command-line/arguments.ts';
import type { Flags } from '../../command-line/command.ts';
import { PROJECT_FLAGS } from '../../project/project-flags.ts';

export const CONFLICT_FLAGS = {
  'keep-file': {
    value: 'PATH',
    many: true,
    about: "In a conflict at or below this path of a writable bind, keep the tasks' version",
  },
  'overwrite-file': {
    value: 'PATH',
    many: true,
    about: "In a conflict at or below this path, replace the tasks' version with the project's",
  },
} as const satisfies Flags;

export function fileChoicesOf(
  flags: Partial<Record<keyof typeof CONFLICT_FLAGS, readonly string[] | undefined>>,
): FileChoices {
  const [keep, overwrite] = [flags['keep-file'] ?? [], flags['overwrite-file'] ?? []];
  // An empty value, as from an unset variable, would otherwise select every file.
  const invalid = [...keep, ...overwrite].find((path) => /^(\/|$)/.test(path));
  if (invalid === undefined) return { keep, overwrite };
  throw new UsageError(
    `invalid path "${invalid}" for --keep-file or --overwrite-file: expected a path relative to the project, as the plan prints it`,
  );
}

export const LOAD_FLAGS = {
  ...PROJECT_FLAGS,
  'compose-file': {
    short: 'c',
    value: 'FILE',
    many: true,
    about:
      'Path of a Compose file, or "-" for standard input. Later files override earlier ones (default: compose.yaml)',
  },
  profile: { value: 'NAME', many: true, about: 'Enable a Compose profile' },
  prune: { about: 'Remove services that are no longer in the Compose files' },
  'accept-changes': {
    about: 'Give existing services the Compose meaning of their keys, as listed by "stack diff"',
  },
  ...CONFLICT_FLAGS,
  'with-registry-auth': {
    about: 'Send the registry credentials from "shoal login" or "docker login" to the nodes',
  },
  pull: {
    value: 'WHEN',
    about:
      'Pull the images of tags that have moved: always, missing, never or policy (default: policy)',
  },
  'resolve-image': {
    value: 'WHEN',
    about:
      'Query the registry to resolve image digests: always (as "--pull always"), changed or never',
  },
} as const satisfies Flags;

const PULL = ['always', 'missing', 'never', 'policy'] as const;
const RESOLVE = ['always', 'changed', 'never'] as const;

/** Converts the values of `--pull` and `--resolve-image`. Throws UsageError. */
export function parseImageRules(
  pullFlag: string | undefined,
  resolveFlag: string | undefined,
  nowMs: number,
): ImageRules {
  const pull = PULL.find((word) => word === (pullFlag ?? 'policy'));
  if (pull === undefined)
    throw new UsageError(`invalid --pull "${pullFlag}": expected always, missing, never or policy`);
  if (resolveFlag === undefined) return { nowMs, ...(pull !== 'policy' && { pull }) };
  const resolve = RESOLVE.find((word) => word === resolveFlag);
  if (resolve === undefined) {
    throw new UsageError(
      `invalid --resolve-image "${resolveFlag}": expected always, changed or never`,
    );
  }
  if (pull !== 'policy') throw new UsageError('--pull cannot be combined with --resolve-image');
  return resolve === 'always' ? { nowMs, pull: 'always' } : { nowMs, resolve };
}
