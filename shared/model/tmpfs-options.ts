import { ShoalError } from '../errors.ts';
import { PROPAGATIONS } from './propagation.ts';

/** Switches of a mount, with what each takes back. */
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

/** Options of a tmpfs without those that a later one takes back. Throws `invalid-argument` in Docker's words. */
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

/** Options with the same subject exclude each other. */
function subjectOf(option: string): string | undefined {
  const pair = SWITCHES.find((each) => each.includes(option));
  if (pair !== undefined) return pair[0];
  if (SINGLE.includes(option)) return option;
  if (isPropagation(option)) return 'propagation';
  const [name = '', value] = option.split('=');
  return value !== undefined && VALUES.includes(name) ? `${name}=` : undefined;
}
