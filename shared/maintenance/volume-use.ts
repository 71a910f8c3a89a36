import { quote } from './shell.ts';

/** Returns a quoted `shoal volume use`. A host path can contain characters that a shell interprets. */
export function volumeUse(name: string, rest: string): string {
  const word = /^[\w@%+=:,./-]+$/.test(name) ? name : quote(name);
  return `"shoal volume use ${word} ${rest}"`;
}
