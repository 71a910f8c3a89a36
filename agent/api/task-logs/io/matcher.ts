import { ShoalError } from '../../../../shared/errors.ts';
import { quoteRegExp } from '../../../../shared/text/io/linear-regexp.ts';
import { compilePattern, type Pattern } from '../../../../shared/text/pattern.ts';
import { requiredLiterals } from '../literals.ts';
import type { Grep } from '../query.ts';

/** Returns the first position from `from` at which a match is possible, or -1. */
type Finder = (from: number) => number;

export type Matcher = Readonly<{
  /** Returns the finder for a block of a log file. */
  finder(block: Buffer): Finder;
  /** Returns the lines that match. Throws ShoalError `invalid-argument` if the pattern exceeds its time limit. */
  filter<T extends Readonly<{ text: string }>>(lines: readonly T[]): readonly T[];
}>;

/** The amount of text that a pattern must process within its time limit. */
const BATCH_LENGTH = 32 << 10;
const MAX_LITERAL_BYTES = 32;
const IGNORE_CASE = '(?i)';

export const MATCH_ALL: Matcher = { finder: () => (from) => from, filter: (lines) => lines };

/** Reports whether a pattern is plain text, and therefore valid. */
export function isPlainText({ pattern, isFixed }: Grep): boolean {
  return isFixed || !/[\\.^$|()[\]{}*+?]/.test(pattern);
}

/** Compiles the patterns, each of which can take 250 ms. Throws ShoalError `invalid-argument` if one is invalid. */
export function compileMatcher({ exclude, ...grep }: Grep): Matcher {
  const included = grep.pattern === '' ? MATCH_ALL : compileOne(grep);
  if (exclude === undefined) return included;
  const excluded = compileOne({ ...grep, pattern: exclude });
  return {
    finder: included.finder,
    filter(lines) {
      const found = included.filter(lines);
      const omitted = new Set(excluded.filter(found));
      return found.filter((line) => !omitted.has(line));
    },
  };
}

function compileOne(grep: Grep): Matcher {
  const source = grep.isFixed ? quoteRegExp(grep.pattern) : grep.pattern;
  const hasFlag = source.startsWith(IGNORE_CASE);
  const ignoresCase = grep.ignoresCase || hasFlag;
  const body = hasFlag ? source.slice(IGNORE_CASE.length) : source;
  const pattern: Pattern | string =
    isPlainText(grep) && !ignoresCase
      ? (texts) => texts.map((text) => text.includes(grep.pattern))
      : compilePattern(ignoresCase ? IGNORE_CASE + body : body);
  if (typeof pattern === 'string') throw new ShoalError('invalid-argument', pattern);
  return {
    finder: finderOf(requiredLiterals(body, ignoresCase), ignoresCase),
    filter: (lines) => [...batchesOf(lines)].flatMap((batch) => matching(pattern, batch)),
  };
}

function finderOf(literals: readonly string[], ignoresCase: boolean): Matcher['finder'] {
  const needles = literals.map((literal) => Buffer.from(literal).subarray(0, MAX_LITERAL_BYTES));
  const [first] = needles;
  if (first === undefined) return MATCH_ALL.finder;
  if (needles.length === 1 && !ignoresCase) return (block) => (from) => block.indexOf(first, from);
  // The expression consists of short sequences of escaped bytes, so its time is linear whatever the client has sent.
  const escaped = needles.map((needle) => needle.toString('hex').replace(/../g, '\\x$&'));
  const expression = new RegExp(escaped.join('|'), ignoresCase ? 'gi' : 'g');
  return (block) => {
    const bytes = block.toString('latin1');
    return (from) => {
      expression.lastIndex = from;
      return expression.exec(bytes)?.index ?? -1;
    };
  };
}

function* batchesOf<T extends Readonly<{ text: string }>>(lines: readonly T[]): Generator<T[]> {
  let [start, length] = [0, 0];
  for (const [index, { text }] of lines.entries()) {
    length += text.length;
    if (length < BATCH_LENGTH && index < lines.length - 1) continue;
    yield lines.slice(start, index + 1);
    [start, length] = [index + 1, 0];
  }
}

function matching<T extends Readonly<{ text: string }>>(
  pattern: Pattern,
  lines: readonly T[],
): T[] {
  const results = pattern(lines.map(({ text }) => text));
  if (results === undefined) {
    throw new ShoalError('invalid-argument', 'the pattern takes too long to match: simplify it');
  }
  return lines.filter((_, index) => results[index]);
}
