import type * as JsYaml from 'js-yaml';
import { isOutsideError } from '../../reasons/outside.ts';

/** The events of a YAML text. Their offsets refer to `text`, which has the same lines as the input. */
export type YamlEvents = Readonly<{ text: string; events: JsYaml.Event[] }>;

/** Each repair parses the whole text again. */
const MAX_REPAIRS = 1000;

/**
 * Parses YAML into events, and throws YAMLException if it is invalid. The caller passes the library, because Node and
 * the browser load it differently.
 *
 * The parser of Docker's clients accepts some text that the YAML specification forbids, such as a continuation line
 * that is aligned with its key. Such a line is repaired, and the text is parsed again.
 */
export function yamlEvents(
  { parseEvents, YAMLException }: Pick<typeof JsYaml, 'parseEvents' | 'YAMLException'>,
  input: string,
): YamlEvents {
  const lines = input.split('\n');
  /** After an unclosed quote or bracket, the first error is closest to the cause. */
  let firstError: unknown;
  for (let repairs = 0; ; repairs++) {
    const text = lines.join('\n');
    try {
      return { text, events: parseEvents(text, {}) };
    } catch (error) {
      if (!(error instanceof YAMLException)) throw error;
      const { line: index = 0, column = 0 } = error.mark ?? {};
      const line = lines[index] ?? '';
      if (isOutsideError('yaml-indentation', error.reason) && !/^\s*[\]}]/.test(line))
        firstError ??= error;
      const better = repaired(line, column, error.reason);
      if (better === line || repairs === MAX_REPAIRS) throw firstError ?? error;
      lines[index] = better;
    }
  }
}

/** Returns the line in a form that the specification allows, or unchanged if the error is not one of the known kinds. */
function repaired(line: string, column: number, reason: string): string {
  const [before, after] = [line.slice(0, column), line.slice(column)];
  if (isOutsideError('yaml-indentation', reason))
    return /^\s{0,99}\S/.test(line) ? ' '.repeat(100) + line : line;
  if (isOutsideError('yaml-escape', reason) && before.endsWith('\\') && after.startsWith("'"))
    return before.slice(0, -1) + after;
  if (isOutsideError('yaml-comma', reason) && /^-[,\]]/.test(after))
    return `${before}"-"${after.slice(1)}`;
  return /["'\]}]$/.test(before) && after.startsWith('#') ? `${before} ${after}` : line;
}
