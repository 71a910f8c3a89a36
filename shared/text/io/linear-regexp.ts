import { createRequire } from 'node:module';
import type { RE2JS } from 're2js';

const require = createRequire(import.meta.url);

export type LinearRegExp = Pick<RE2JS, 'test' | 'programSize'>;

/** Returns the compiler for regular expressions in Go's syntax (RE2). The library is loaded on first use. */
export function linearCompiler(): (source: string) => LinearRegExp {
  const library: typeof import('re2js') = require('re2js');
  return (source) => library.RE2JS.compile(source);
}

/** Compiles an expression whose matching time is linear in the length of the input. Throws if the syntax is invalid. */
export function linearRegExp(source: string): LinearRegExp {
  return linearCompiler()(source);
}

/** Returns an expression that matches `text` literally, also inside a character class. */
export function quoteRegExp(text: string): string {
  return text.replace(/[!-/:-@[-^`{-~]/g, '\\$&');
}
