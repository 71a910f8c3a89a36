import { isOutsideError, rejectedArgument, rejectedFlag } from '../../shared/reasons/outside.ts';
import { nearest } from '../../shared/text/nearest.ts';

/**
 * Returns a one-line message for an error from Node's parseArgs, with a suggestion for a misspelled flag. Returns
 * undefined for other errors.
 */
export function flagErrorText(error: unknown, known: readonly string[]): string | undefined {
  if (!(error instanceof Error) || !('code' in error)) return undefined;
  const { given, name } = rejectedFlag(error.message);
  switch (error.code) {
    case 'ERR_PARSE_ARGS_UNKNOWN_OPTION': {
      const suggestion = nearest(name, known);
      return `unknown flag ${given}${suggestion === undefined ? '' : `: did you mean --${suggestion}?`}`;
    }
    case 'ERR_PARSE_ARGS_INVALID_OPTION_VALUE':
      return isOutsideError('flag-takes-no-value', error.message)
        ? `--${name} takes no value`
        : `--${name} needs a value: --${name}=VALUE`;
    case 'ERR_PARSE_ARGS_UNEXPECTED_POSITIONAL':
      return `unexpected argument ${rejectedArgument(error.message)}: shoald accepts only flags`;
    default:
      return undefined;
  }
}
