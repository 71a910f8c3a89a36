import { ShoalError } from '../../errors.ts';
import { PROPAGATIONS } from './propagation.ts';

/** Boolean mount options, each paired with its opposite. */
const SWITCHES: readonly (readonly [on: string, off: string])[] = [
  ['ro', 'rw'],
  ['nosuid', 'suid'],
  ['nodev', 'dev'],
  ['noexec', 'exec'],
  ['sync', 'async'],
  ['noatime', 'atime'],
  ['nodiratime', 'diratime'],
  ['relatime', 'norelatime'],
  ['strictatime', 'nostrictatime'],
  ['mand', 'nomand'],
];
const SINGLE = ['dirsync'];
const VALUES = ['size', 'mode', 'uid', 'gid', 'nr_inodes', 'nr_blocks', 'mpol'];

/**
 * Validates tmpfs options and drops those that a later option overrides. Throws `invalid-argument` with Docker's
 * message.
 */
export function tmpfsOptions(options: readonly string[]): string[] {
  const kept = new Map<string, string>();
  for (const option of options) {
    if (option === 'defaults' || option === '') continue;
    const subject = subjectOf(option);
    if (subject === undefined) {
      const [name] = option.split('=');
      throw new ShoalError('invalid-argument', `invalid tmpfs option ${JSON.stringify(name)}`);
    }
    kept.delete(subject);
    kept.set(subject, option);
  }
  return [...kept.values()];
}

export function isPropagation(option: string): boolean {
  return PROPAGATIONS.includes(option) || option === 'unbindable';
}

/** Returns the setting that an option controls. Options that control the same setting override each other. */
function subjectOf(option: string): string | undefined {
  const pair = SWITCHES.find((each) => each.includes(option));
  if (pair !== undefined) return pair[0];
  if (SINGLE.includes(option)) return option;
  if (isPropagation(option)) return 'propagation';
  const [name = '', value] = option.split('=');
  return value !== undefined && VALUES.includes(name) ? `${name}=` : undefined;
}
