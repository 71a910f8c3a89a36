import { parseArgs } from 'node:util';
import { ShoalError } from '../../../shared/errors.ts';
import { flagErrorText } from '../flag-error.ts';
import { FLAG_ALIASES, FLAG_NAMES, FLAG_OPTIONS } from '../usage.ts';

/** Parses the command line. Throws `invalid-argument` with a one-line message about the correct usage. */
export function parseCommandLine(given: readonly string[] = process.argv.slice(2)) {
  const args = given.map((arg) =>
    arg.replace(/(?<=^--)[^=]+/, (name) => FLAG_ALIASES.get(name) ?? name),
  );
  try {
    return parseArgs({ args, options: FLAG_OPTIONS }).values;
  } catch (error) {
    const text = flagErrorText(error, FLAG_NAMES);
    if (text === undefined) throw error;
    throw new ShoalError('invalid-argument', `${text} (see shoald --help)`, { cause: error });
  }
}
