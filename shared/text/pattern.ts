// Regular expressions that clients supply. They use Go's syntax and a linear-time engine. The cost still grows with the
// size of the expression, so compiling and matching also have a time limit.
import { messageOf } from '../errors.ts';
import { type LinearRegExp, linearCompiler } from './io/linear-regexp.ts';
import { withinTimeLimit } from './io/time-limit.ts';

/** Reports for each string whether it contains a match. Returns undefined if that exceeds the time limit. */
export type Pattern = (texts: readonly string[]) => readonly boolean[] | undefined;

/** Limits the memory of a compiled regular expression. `a{1000}` compiles to about 1,000 instructions. */
const MAX_INSTRUCTIONS = 20_000;
const TOO_LARGE = 'expression too large';

/** Compiles an expression in Go's syntax. Returns the reason as a string if it is invalid. */
export function compilePattern(source: string): Pattern | string {
  const compile = linearCompiler();
  let idle: LinearRegExp | undefined;
  try {
    idle = withinTimeLimit(() => compile(source));
  } catch (error) {
    if (error instanceof RangeError) return TOO_LARGE;
    return messageOf(error)
      .replace(/^error parsing regexp: /, '')
      .slice(0, 200);
  }
  if (idle === undefined || idle.programSize() > MAX_INSTRUCTIONS) return TOO_LARGE;
  return (texts) =>
    withinTimeLimit(() => {
      // An interrupted match can leave the regular expression engine's caches inconsistent, so the compiled expression
      // is then not reused.
      const expression = idle ?? compile(source);
      idle = undefined;
      const results = texts.map((text) => expression.test(text));
      idle = expression;
      return results;
    });
}

/** Returns the strings that match one of the expressions, or undefined after the time limit. Skips invalid expressions. */
export function matchingAny(
  sources: readonly string[],
  texts: readonly string[],
): readonly string[] | undefined {
  if (sources.length === 0) return [];
  const compile = linearCompiler();
  const compileValid = (source: string): LinearRegExp[] => {
    try {
      return [compile(source)];
    } catch {
      return [];
    }
  };
  return withinTimeLimit(() => {
    const expressions = sources.flatMap(compileValid);
    return texts.filter((text) => expressions.some((expression) => expression.test(text)));
  });
}

/**
 * Compiles an expression in JavaScript's syntax, which older versions accepted and stored. Returns undefined if it is
 * invalid.
 */
export function compileLegacyPattern(source: string, flags = ''): Pattern | undefined {
  try {
    const expression = new RegExp(source, flags);
    return (texts) => withinTimeLimit(() => texts.map((text) => expression.test(text)));
  } catch {
    return undefined;
  }
}
