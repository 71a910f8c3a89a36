import type { IgnoreRules } from '../../../shared/docker/dockerignore.ts';
import type { Dockerfile } from './dockerfile.ts';
import type { Instruction, InstructionOf } from './instructions.ts';
import { isSecretName } from './secret-name.ts';
import type { Stage } from './stages.ts';
import type { Warnings } from './warnings.ts';

/** Runs the checks that apply to the whole file, regardless of which stages are built. */
export function lintFile(file: Dockerfile, warnings: Warnings): void {
  for (const line of file.emptyContinuations) {
    warnings.add('NoEmptyContinuation', 'Empty continuation line', { line, comments: [] });
  }
  const all = file.stages.flatMap(({ from, instructions }) => [from, ...instructions]);
  lintCasing(all, warnings);
  const names = new Set<string>();
  for (const { from } of file.stages) {
    const location = locationOf(from);
    const { name } = from;
    if (name === '') continue;
    const [as = '', given = ''] = from.text.trim().split(/\s+/).slice(-2);
    if (given !== name) {
      warnings.add('StageNameCasing', `Stage name '${given}' should be lowercase`, location);
    }
    if (isOneCase(from.word) && isLower(as) !== isLower(from.word)) {
      warnings.add(
        'FromAsCasing',
        `'${as}' and '${from.word}' keywords' casing do not match`,
        location,
      );
    }
    if (name === 'scratch' || name === 'context') {
      warnings.add(
        'ReservedStageName',
        `Stage name should not use the same name as reserved stage "${name}"`,
        location,
      );
    }
    if (names.has(name)) {
      warnings.add(
        'DuplicateStageName',
        `Duplicate stage name "${name}", stage names should be unique`,
        location,
      );
    }
    names.add(name);
  }
  for (const instruction of all) {
    if (instruction.kind !== 'maintainer') continue;
    warnings.add(
      'MaintainerDeprecated',
      'Maintainer instruction is deprecated in favor of using label',
      locationOf(instruction),
    );
  }
}

/** Runs the checks for one stage. `ignore` holds the rules of the main context. */
export function lintStage(stage: Stage, ignore: IgnoreRules, warnings: Warnings): void {
  lintBase(stage, warnings);
  const last = new Map<string, Instruction>();
  let hasShell = stage.base?.config.Shell !== undefined;
  for (const instruction of stage.instructions) {
    const { kind } = instruction;
    if (kind === 'shell') hasShell = true;
    if (kind === 'cmd' || kind === 'entrypoint' || kind === 'healthcheck') {
      const before = last.get(kind);
      if (before !== undefined) lintRepeated(before, warnings);
      last.set(kind, instruction);
    }
    if ((kind === 'cmd' || kind === 'entrypoint') && !hasShell)
      lintShellForm(instruction, warnings);
    if (kind === 'env' || kind === 'label') lintPairs(instruction, warnings);
    if (kind === 'env') lintSecrets(instruction, instruction.pairs, warnings);
    if (kind === 'arg') lintSecrets(instruction, instruction.args, warnings);
    if (kind === 'expose') lintPorts(instruction, warnings);
    if (kind === 'copy' && instruction.from === '') lintSources(instruction, ignore, warnings);
  }
}

function lintBase({ start, base, text }: Stage, warnings: Warnings): void {
  if (start.kind !== 'image' || base === undefined || base.platform === start.platform) return;
  warnings.add(
    'InvalidBaseImagePlatform',
    `Base image ${start.reference} was pulled with platform "${base.platform}", expected "${start.platform}" for current build`,
    locationOf(text.from),
  );
}

export const locationOf = ({ firstLine, comments }: Instruction) => ({ line: firstLine, comments });

function lintCasing(all: readonly Instruction[], warnings: Warnings): void {
  const clear = all.map(({ word }) => word).filter(isOneCase);
  const isMostlyLower = clear.filter(isLower).length * 2 > clear.length;
  for (const instruction of all) {
    const { word } = instruction;
    const wanted = isMostlyLower ? word.toLowerCase() : word.toUpperCase();
    if (word === wanted) continue;
    const casing = isMostlyLower ? 'lowercase' : 'uppercase';
    warnings.add(
      'ConsistentInstructionCasing',
      `Command '${word}' should match the case of the command majority (${casing})`,
      locationOf(instruction),
    );
  }
}

const isLower = (word: string) => word === word.toLowerCase();
const isOneCase = (word: string) => isLower(word) || word === word.toUpperCase();

function lintRepeated(before: Instruction, warnings: Warnings): void {
  warnings.add(
    'MultipleInstructionsDisallowed',
    `Multiple ${before.word} instructions should not be used in the same stage because only the last one will be used`,
    locationOf(before),
  );
}

function lintShellForm(instruction: InstructionOf<'cmd' | 'entrypoint'>, warnings: Warnings): void {
  if (instruction.command.kind === 'words') return;
  warnings.add(
    'JSONArgsRecommended',
    `JSON arguments recommended for ${instruction.word} to prevent unintended behavior related to OS signals`,
    locationOf(instruction),
  );
}

function lintPairs(instruction: InstructionOf<'env' | 'label'>, warnings: Warnings): void {
  if (!instruction.isOldForm) return;
  const { word } = instruction;
  warnings.add(
    'LegacyKeyValueFormat',
    `"${word} key=value" should be used instead of legacy "${word} key value" format`,
    locationOf(instruction),
  );
}

function lintSecrets(
  instruction: Instruction,
  named: readonly Readonly<{ name: string }>[],
  warnings: Warnings,
): void {
  for (const { name } of named) {
    if (!isSecretName(name)) continue;
    warnings.add(
      'SecretsUsedInArgOrEnv',
      `Do not use ARG or ENV instructions for sensitive data (${instruction.word.toUpperCase()} "${name}")`,
      locationOf(instruction),
    );
  }
}

function lintPorts(instruction: InstructionOf<'expose'>, warnings: Warnings): void {
  for (const port of instruction.words) {
    const protocol = port.includes('$') ? '' : (port.split('/')[1] ?? '');
    if (!isLower(protocol)) {
      warnings.add(
        'ExposeProtoCasing',
        `Defined protocol '${port}' in EXPOSE instruction should be lowercase`,
        locationOf(instruction),
      );
    }
    if (/^[\d.]+:\d/.test(port)) {
      warnings.add(
        'ExposeInvalidFormat',
        `EXPOSE instruction should not define an IP address or host-port mapping, found '${port}'`,
        locationOf(instruction),
      );
    }
  }
}

function lintSources(
  instruction: InstructionOf<'copy'>,
  ignore: IgnoreRules,
  warnings: Warnings,
): void {
  // With `!` rules, an ignored directory can still contain files to copy.
  if (ignore.haveExceptions) return;
  for (const source of instruction.sources) {
    const path = source.replace(/^(\.?\/)+|(?<!\/)\/+$/g, '');
    if (path === '' || /[$*?[\\:]|^\.{1,2}(\/|$)/.test(path) || !ignore.isIgnored(path)) continue;
    warnings.add(
      'CopyIgnoredFile',
      `Attempting to ${instruction.isAdd ? 'Add' : 'Copy'} file "${path}" that is excluded by .dockerignore`,
      locationOf(instruction),
    );
  }
}
