import type { FileChoices } from '../../../shared/project/resolve/bind-conflicts.ts';
import type { ImageRules } from '../../../shared/project/resolve/image-choice.ts';
import { UsageError } from '../../command-line/arguments.ts';
import type { Flags } from '../../command-line/command.ts';
import { REGISTRY_AUTH_FLAGS } from '../../command-line/registry-auth-flags.ts';
import { PROJECT_FLAGS } from '../../project/project-flags.ts';

export const CONFLICT_FLAGS = {
  'keep-file': {
    value: 'PATH',
    many: true,
    about:
      "If both you and a task have changed a file in a writable bind mount, keep the task's version. Applies to the files at or below this path in the project",
  },
  'overwrite-file': {
    value: 'PATH',
    many: true,
    about:
      "If both you and a task have changed a file in a writable bind mount, overwrite the task's version with yours. Applies to the files at or below this path in the project",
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
  build: {
    about:
      'Build every service that has a build section, even if its "image" names a version that already exists',
  },
  prune: { about: 'Remove services that are no longer in the Compose files' },
  'accept-changes': {
    about:
      'Interpret the Compose file as "docker compose" does, even for existing services that were deployed with the rules of "docker stack deploy". "stack diff" lists the settings that would change',
  },
  ...CONFLICT_FLAGS,
  ...REGISTRY_AUTH_FLAGS,
  pull: {
    value: 'WHEN',
    about:
      "When to pull a tag that now points to a newer image: always, missing, never, or policy to follow each service's pull_policy (default: policy)",
  },
  'resolve-image': {
    value: 'WHEN',
    about:
      'When to query the registry to resolve image tags to digests: always (the same as "--pull always"), changed or never',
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
