// Connects an error to the variables that became empty strings because they are not set.
import { type Node, type Place, placesOf, placeText } from './node.ts';

export type UnsetVariable = Readonly<{ name: string; place: Place }>;

/** Returns the warning for a variable that is not set. */
export function unsetText(name: string, variablesFile: string): string {
  return `variable ${name} is not set: defaulting to an empty string. Set it in ${variablesFile} or in the environment, or write $$ for a literal dollar sign`;
}

/** The warning for a line of `.env`. It omits the name after the dollar sign, which is often part of a password. */
export const UNSET_IN_DOTENV =
  'the value has a "$" with the name of a variable that is not set, so that part is dropped: put the value in single quotes to keep it as written';

/** Returns the sentence to add to an error at `path`, or an empty string if no unset variable is used at or below it. */
export function unsetHint(
  unset: readonly UnsetVariable[],
  file: Node,
  path: string,
  variablesFile = '.env',
): string {
  const lines = new Set(
    [...placesOf(file)]
      .filter(([each]) => each === path || ['.', '['].some((mark) => each.startsWith(path + mark)))
      .map(([, place]) => placeText(place)),
  );
  const used = unset.filter(({ place }) => lines.has(placeText(place)));
  const names = [...new Set(used.map(({ name }) => name))];
  if (names.length === 0) return '';
  return names.length === 1
    ? `. The variable ${names[0]} is not set: set it in ${variablesFile} or in the environment`
    : `. The variables ${names.join(', ')} are not set: set them in ${variablesFile} or in the environment`;
}
