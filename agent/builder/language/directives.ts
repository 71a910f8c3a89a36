import { atLines, dockerfileError, parseErrorAt, type SourceText } from './source.ts';

/** The parser directives at the top of a Dockerfile. */
export type Directives = Readonly<{
  /** The frontend that should parse the file, such as `docker/dockerfile:1`. */
  syntax: string;
  escapeChar: string;
  /** Lint settings, such as `skip=all;error=true`. */
  check: string;
  /** Number of lines that the directives occupy. */
  lineCount: number;
}>;

const DIRECTIVE = /^\s*#\s*([a-z][a-z0-9]*)\s*=\s*(\S.*)$/i;
const KNOWN = new Set(['syntax', 'escape', 'check']);

/** Reads directives up to the first line that is not one. After that line, directive syntax is an ordinary comment. */
export function readDirectives(source: SourceText, lines: readonly string[]): Directives {
  const found = new Map<string, string>();
  let at = 0;
  // A shebang line can precede the directives.
  if (lines[0]?.startsWith('#!')) at++;
  for (; at < lines.length; at++) {
    const [, word = '', value = ''] = DIRECTIVE.exec(lines[at] ?? '') ?? [];
    const name = word.toLowerCase();
    if (!KNOWN.has(name)) break;
    const lineNumber = at + 1;
    atLines(
      source,
      { firstLine: lineNumber, lastLine: lineNumber },
      () => {
        if (found.has(name)) throw dockerfileError(`only one ${name} parser directive can be used`);
        found.set(name, validateDirective(name, value.trim()));
      },
      parseErrorAt(lineNumber),
    );
  }
  return {
    syntax: found.get('syntax') ?? '',
    escapeChar: found.get('escape') ?? '\\',
    check: found.get('check') ?? '',
    lineCount: at,
  };
}

function validateDirective(name: string, value: string): string {
  if (name === 'escape' && value !== '\\' && value !== '`') {
    throw dockerfileError(`invalid escape token '${value}' does not match \` or \\`);
  }
  return value;
}
