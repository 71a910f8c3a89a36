import { isObject } from '../../shared/json/fields.ts';
import type { Dice } from './dice.ts';

/**
 * A value that the fuzzer must not turn into another valid value, such as an address or a mount type. It is kept or replaced by
 * a value of the wrong type, and never removed, because its default could be unsafe too.
 */
export class Pinned {
  readonly value: unknown;
  constructor(value: unknown) {
    this.value = value;
  }
  toJSON(): unknown {
    return this.value;
  }
}
export const pinned = (value: unknown) => new Pinned(value);

const STRINGS = [
  '',
  ' ',
  '0',
  '-1',
  '1e99',
  'NaN',
  '.',
  '..',
  '../x',
  'a/b',
  'a:b',
  'a=b',
  '=',
  '%',
  '\0',
  'a\0b',
  'a\r\nb',
  '\ud800',
  'é😀',
  '*',
  '[',
  '(a+)+$',
  '{{',
  '{{.X}}',
  '__proto__',
  'constructor',
  'null',
  '{}',
  '[1]',
  '99999999999999999999',
];
/** Avoids mid-sized numbers, which are valid and expensive as replica counts. */
const NUMBERS = [0, -1, 1, 3, 0.5, 2 ** 31, 2 ** 32, 2 ** 53 - 1, -(2 ** 53) + 1, 2 ** 63, 1e308];
const OTHERS = [
  null,
  true,
  false,
  [],
  {},
  [null],
  [[]],
  [5],
  ['x'],
  [{}],
  { a: null },
  { a: 5 },
  { a: {} },
];

/** Returns a hostile string. Long runs of one character expose expressions that backtrack. */
export function mutateText(dice: Dice, text: string, maxLength: number): string {
  const at = dice.below(text.length + 1);
  const run = () =>
    (text[at] ?? dice.pick([...'a0 /.-\n'])).repeat(dice.pick([40, 300, maxLength]));
  return dice.pick([
    () => dice.pick(STRINGS),
    () => dice.pick(STRINGS),
    () => text.slice(0, at),
    () => text.slice(0, at) + dice.pick(STRINGS) + text.slice(at),
    () => `${text.slice(0, at)}${run()}${dice.pick(['', '!'])}${text.slice(at)}`,
  ])();
}

/** Returns a copy of a JSON value in which one randomly chosen part is replaced, removed or renamed. */
export function mutateJson(dice: Dice, json: unknown, maxLength = 500_000): unknown {
  let remaining = dice.below(countParts(json));
  const visit = (value: unknown): unknown => {
    if (remaining-- === 0) return replacement(dice, value, maxLength);
    if (value instanceof Pinned) return value;
    if (Array.isArray(value)) return value.map(visit);
    if (!isObject(value)) return value;
    return Object.fromEntries(Object.entries(value).map(([key, each]) => [key, visit(each)]));
  };
  return visit(json);
}

function countParts(value: unknown): number {
  if (value instanceof Pinned || typeof value !== 'object' || value === null) return 1;
  return Object.values(value).reduce<number>((sum, each) => sum + countParts(each), 1);
}

function replacement(dice: Dice, value: unknown, maxLength: number): unknown {
  if (value instanceof Pinned) return pinned(dice.pick([[[5]], 0.5]));
  const many = dice.chance(0.1) ? multiplied(value, maxLength / 25) : undefined;
  if (many !== undefined) return many;
  if (dice.chance(0.6)) {
    if (typeof value === 'string') return mutateText(dice, value, maxLength);
    if (typeof value === 'number') return dice.pick(NUMBERS);
    if (Array.isArray(value)) return [...value, ...value];
    if (isObject(value)) return { ...value, [dice.pick(STRINGS)]: dice.pick(['x', ...OTHERS]) };
  }
  return dice.pick([undefined, 'x', 5, ...OTHERS]);
}

/** Grows a list, or a map of strings, to `count` items, which exposes quadratic loops and recursion. Undefined for other values. */
function multiplied(value: unknown, count: number): unknown {
  if (typeof value !== 'object' || value === null) return undefined;
  const [[key, first] = []] = Object.entries(value);
  if (Array.isArray(value) && isObject(first)) return Array(count).fill(first);
  if (typeof first !== 'string') return undefined;
  const numbered = (text: string) =>
    Array.from({ length: count }, (_, i) => text.replace(/[a-z]/i, `$&${i}`));
  if (Array.isArray(value)) return numbered(first);
  return { ...value, ...Object.fromEntries(numbered(key ?? '').map((name) => [name, first])) };
}
