import { ShoalError } from '../../errors.ts';
import { compileLegacyPattern, compilePattern, type Pattern } from '../../text/pattern.ts';
import { eventPattern } from './log-event-pattern.ts';

type Options = Readonly<Record<string, string>>;

const KEY_OPTIONS = ['labels-regex', 'env-regex'];
const EVENT_OPTIONS = ['awslogs-datetime-format', 'awslogs-multiline-pattern'];

/** Compiles a stored `labels-regex` or `env-regex`. Returns undefined if it is invalid in both Go's and JavaScript's syntax. */
export function keyPattern(source: string): Pattern | undefined {
  const pattern = compilePattern(source);
  return typeof pattern === 'string' ? compileLegacyPattern(source) : pattern;
}

/**
 * Throws ShoalError `invalid-argument` for a log option whose pattern is not in Go's syntax. Values that are unchanged from one
 * of the `stored` options are accepted, so that objects with a pattern in JavaScript's syntax can still be updated.
 */
export function checkLogPatterns(
  field: string,
  options: Options = {},
  ...stored: readonly (Options | undefined)[]
): void {
  for (const name of [...KEY_OPTIONS, ...EVENT_OPTIONS]) {
    const source = options[name];
    if (!source || stored.some((old) => old?.[name] === source)) continue;
    const result = EVENT_OPTIONS.includes(name)
      ? eventPattern({ [name]: source }, 'go')
      : compileKeyOption(name, source);
    if (typeof result === 'string') throw new ShoalError('invalid-argument', `${field}: ${result}`);
  }
}

function compileKeyOption(name: string, source: string): Pattern | string {
  const pattern = compilePattern(source);
  if (typeof pattern !== 'string') return pattern;
  return `invalid value for ${name}: "${source}" is not a regular expression in Go's syntax: ${pattern}`;
}
