// Finds the variables that repeat a password. An import resolves the references in an env file, so a stored `DATABASE_URL`
// has a copy of the password instead of a reference to it.

import type { StringMap } from '../../docker/api/common.ts';

const PASSWORD_NAME = /PASS(?!PHRASE)|PWD|(^|_)PW$/i;
/** Matches the password in a URL, and in a connection string such as `host=db password=secret`. */
const PASSWORD_PLACES = [/(?<=:\/\/[^\s:/@]*:)[^\s/]+(?=@)/g, /(?<=\b(?:password|pwd)=)[^\s;&]+/gi];

/** Returns the variables that have the password `earlier`, each with `next` in its place. */
export function withPassword(variables: StringMap, earlier: string, next: string): StringMap {
  if (earlier === '' || earlier === next) return {};
  const replaced = (found: string) =>
    found === earlier || decoded(found) === earlier ? next : found;
  const entries = Object.entries(variables).flatMap(([name, value]) => {
    const result =
      value === earlier && PASSWORD_NAME.test(name)
        ? next
        : PASSWORD_PLACES.reduce((text, place) => text.replace(place, replaced), value);
    return result === value ? [] : [[name, result]];
  });
  return Object.fromEntries(entries);
}

/** Returns undefined if the text is not valid in a URL. */
function decoded(text: string): string | undefined {
  try {
    return decodeURIComponent(text);
  } catch {
    return undefined;
  }
}
