import { compareTokens, type Token, unreadable } from './tokens.ts';

const BEFORE = ['alpha', 'beta', 'pre', 'rc'];
const AFTER = ['cvs', 'svn', 'git', 'hg', 'p'];
const FORM =
  /^(\d+)((?:\.\d+)*)([a-z]?)((?:_(?:alpha|beta|pre|rc|cvs|svn|git|hg|p)\d*)*)(?:~([0-9a-f]+))?(?:-r(\d+))?$/;

/**
 * Compares versions such as `1.2.3a_rc1-r4` as apk-tools does. If the parts at one position differ in kind, the order
 * from newest to oldest is: number, letter, post-release suffix, revision, end of version, pre-release suffix.
 */
export function compareAlpine(a: string, b: string): number {
  return compareTokens(tokens(a), tokens(b), [1]);
}

function tokens(version: string): Token[] {
  const found = FORM.exec(version);
  if (found === null) return unreadable(version);
  const [, first = '', others = '', letter = '', suffixes = '', commit, revision] = found;
  return [
    [9, BigInt(first)],
    ...others
      .split('.')
      .slice(1)
      // A component with a leading zero is compared like a decimal fraction.
      .map((part): Token => (part.startsWith('0') ? [8, part] : [9, BigInt(part)])),
    ...(letter === '' ? [] : [[7, letter] as const]),
    ...[...suffixes.matchAll(/_([a-z]+)(\d*)/g)].flatMap(([, word = '', number = '']): Token[] => [
      BEFORE.includes(word) ? [0, BigInt(BEFORE.indexOf(word))] : [6, BigInt(AFTER.indexOf(word))],
      ...(number === '' ? [] : [[5, BigInt(number)] as const]),
    ]),
    ...(commit === undefined ? [] : [[4, commit] as const]),
    ...(revision === undefined ? [] : [[3, BigInt(revision)] as const]),
  ];
}
