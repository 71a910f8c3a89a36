import { ShoalError } from '../../../shared/errors.ts';

/** An object key or an array index. The index -1 is the last element. */
export type PathStep = string | number;

/**
 * Parses a path into a JSON document, such as `items[0].count`, `["queue.depth"].now` or `[-1]`. Keys are separated by
 * dots, and indexes are in brackets. A key that contains dots or brackets is written in brackets and double quotes. An
 * empty path selects the whole document. Throws ShoalError `invalid-argument` with the 1-based position and what was
 * expected there.
 */
export function parseJsonPath(path: string): PathStep[] {
  const steps: PathStep[] = [];
  let at = 0;
  while (at < path.length) {
    if (path[at] === '[') {
      const [text, index, name] =
        /^\[(?:(-?\d{1,9})|("(?:[^"\\]|\\.)*"))\]/.exec(path.slice(at)) ?? [];
      if (text === undefined) throw syntaxError(path, at + 1, 'an index or a quoted name and "]"');
      steps.push(index === undefined ? unquote(name ?? '', path, at + 1) : Number(index));
      at += text.length;
      continue;
    }
    if (at > 0) {
      if (path[at] !== '.') throw syntaxError(path, at, '"." or "["');
      at += 1;
    }
    const [name] = /^[^.[\]"\s]+/.exec(path.slice(at)) ?? [];
    if (name === undefined) throw syntaxError(path, at, 'a name');
    steps.push(name);
    at += name.length;
  }
  return steps;
}

/**
 * Returns the number or numeric string at a path as a number. Throws ShoalError `failed-precondition` that shows where
 * the lookup failed.
 */
export function numberAt(document: unknown, steps: readonly PathStep[]): number {
  let current = document;
  let visitedPath = '';
  for (const step of steps) {
    const next = stepInto(current, step);
    const name = typeof step === 'number' ? `[${step}]` : `${visitedPath === '' ? '' : '.'}${step}`;
    if (next === undefined) {
      const where = visitedPath === '' ? 'the response' : visitedPath;
      throw new ShoalError(
        'failed-precondition',
        `${where} is ${kindOf(current)} without ${name.replace(/^\./, '')}`,
      );
    }
    current = next;
    visitedPath += name;
  }
  const value =
    typeof current === 'string' && NUMBER.test(current.trim()) ? Number(current) : current;
  if (typeof value !== 'number') {
    const where = visitedPath === '' ? 'the response' : visitedPath;
    throw new ShoalError('failed-precondition', `${where} is ${kindOf(current)}, not a number`);
  }
  return value;
}

const NUMBER = /^[+-]?(\d+(\.\d*)?|\.\d+)([eE][+-]?\d+)?$/;

/**
 * Returns the child at one step, or undefined if it is missing. Inherited properties such as `constructor` count as
 * missing.
 */
function stepInto(current: unknown, step: PathStep): unknown {
  if (Array.isArray(current)) return typeof step === 'number' ? current.at(step) : undefined;
  if (typeof current !== 'object' || current === null || typeof step === 'number') return undefined;
  return Object.hasOwn(current, step) ? (current as Record<string, unknown>)[step] : undefined;
}

function kindOf(value: unknown): string {
  if (value === null) return 'null';
  if (Array.isArray(value)) return `an array of length ${value.length}`;
  return typeof value === 'object' ? 'an object' : `a ${typeof value}`;
}

function unquote(quoted: string, path: string, at: number): string {
  try {
    return String(JSON.parse(quoted));
  } catch {
    throw syntaxError(path, at, 'a JSON-quoted name');
  }
}

function syntaxError(path: string, at: number, expected: string): ShoalError {
  const found = at < path.length ? JSON.stringify(path[at]) : 'the end';
  return new ShoalError(
    'invalid-argument',
    `path ${JSON.stringify(path.slice(0, 100))}: expected ${expected} at position ${at + 1}, found ${found}`,
  );
}
