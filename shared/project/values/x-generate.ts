// Reads the top-level key `x-generate`, which names the variables that get a random value.

import type { Random } from '../../random.ts';
import type { Variables } from '../compose/interpolate.ts';
import { childOf, entriesOf, errorAt, isList, isMapping, type Node } from '../compose/node.ts';
import { variableProblem } from './names.ts';

export const GENERATE_KEY = 'x-generate';

/** `size` counts the characters of a password, and the bytes of the other kinds. */
export type Format = Readonly<{ kind: string; size: number }>;

const FORMAT = /^(password|hex|base64)(?: +(\d+))?$/;
const DEFAULT_SIZE = 32;
export const DEFAULT_FORMAT: Format = { kind: 'password', size: DEFAULT_SIZE };
const MAX_SIZE = 1024;
const LETTERS_AND_DIGITS = 'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789';

/** Returns the formats by variable. The files are not interpolated yet, and a later one overrides an earlier one. Throws ShoalError `invalid-argument`. */
export function declaredFormats(roots: readonly Node[]): Map<string, Format> {
  return new Map(
    roots.flatMap((root) => {
      const node = childOf(root, GENERATE_KEY);
      if (node === undefined || isForeign(node)) return [];
      if (!isMapping(node.value))
        throw errorAt(
          node.place,
          `${GENERATE_KEY} must be a mapping, as in {DB_PASSWORD: password}`,
        );
      return entriesOf(node).map(([name, each]) => [name, formatOf(name, each)] as const);
    }),
  );
}

/** Returns a file of `include` or `extends`. Throws if it declares a variable that is not set, because it is read too late for that. */
export function checkedInnerFile(file: Node, variables: Variables): Node {
  const name = [...declaredFormats([file]).keys()].find((each) => !variables[each]);
  if (name === undefined) return file;
  throw errorAt(
    childOf(file, GENERATE_KEY)?.place ?? file.place,
    `${GENERATE_KEY} applies only in the main Compose files: declare ${name} there`,
  );
}

/** Reports whether the key has another purpose, such as holding an anchor for services. It then has neither a format nor a name in upper case. */
function isForeign(node: Node): boolean {
  const { value } = node;
  const isVariable = (name: unknown) => /^[A-Z][A-Z\d_]+(?![a-z])/.test(String(name));
  if (isList(value)) return !value.some((each) => isVariable(each.value));
  if (!isMapping(value)) return !isVariable(value);
  return !entriesOf(node).some(
    ([name, each]) => isVariable(name) || FORMAT.test(String(each.value)),
  );
}

function formatOf(name: string, { value, place }: Node): Format {
  const problem = variableProblem(name);
  if (problem !== undefined) throw errorAt(place, `${GENERATE_KEY}: ${problem}`);
  const [, kind, digits] = FORMAT.exec(typeof value === 'string' ? value : '') ?? [];
  const size = Number(digits ?? DEFAULT_SIZE);
  if (kind !== undefined && size >= 1 && size <= MAX_SIZE) return { kind, size };
  throw errorAt(
    place,
    `${GENERATE_KEY}.${name} must be "password [CHARACTERS]", "hex [BYTES]" or "base64 [BYTES]", with a size from 1 to ${MAX_SIZE}`,
  );
}

export function drawValue({ kind, size }: Format, random: Pick<Random, 'bytes'>): string {
  if (kind === 'base64') {
    // `/` ends the password in a URL, and `+` is a space in its query. Any other character keeps the text valid base64.
    const text = btoa(String.fromCharCode(...random.bytes(size)));
    return text.replace(/[+/]/g, () => drawValue({ kind: 'password', size: 1 }, random));
  }
  if (kind === 'hex')
    return Array.from(random.bytes(size), (byte) => byte.toString(16).padStart(2, '0')).join('');
  let password = '';
  // Six bits select a character. The two unused numbers are skipped, so that all characters are equally likely.
  while (password.length < size)
    for (const byte of random.bytes(size - password.length))
      password += LETTERS_AND_DIGITS[byte & 63] ?? '';
  return password;
}
