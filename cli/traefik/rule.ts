// Parses the rules of Traefik's routers, in the syntax of versions 2 and 3.

/** One alternative of a rule. */
export type Match = Readonly<{
  /** Undefined if the alternative matches any host name, or has a pattern for it. */
  host: string | undefined;
  /** The prefix that the path of every matching request has. */
  path: string;
  /** A further condition that routes cannot express, such as `Method`. */
  unsupported: string | undefined;
}>;

const MAX_DEPTH = 32;
const MAX_MATCHES = 1000;
const TOKEN = /\s*(&&|\|\||[!(),]|[A-Za-z]+|`[^`]*`|"(?:[^"\\]|\\.)*"|$)/y;
const ANY: Match = { host: undefined, path: '/', unsupported: undefined };

class InvalidRule extends Error {}

/**
 * Returns the alternatives of a rule. Every request that the rule matches has the host name and path prefix of one of
 * them. An invalid or very large rule yields one unsupported alternative that matches everything.
 */
export function parseRule(text: string): Match[] {
  try {
    const tokens = tokensOf(text).reverse();
    const matches = alternatives(tokens, 0);
    if (tokens.length > 0) throw new InvalidRule();
    return matches;
  } catch (error) {
    if (!(error instanceof InvalidRule)) throw error;
    return [{ ...ANY, unsupported: 'this syntax' }];
  }
}

function tokensOf(text: string): string[] {
  const tokens: string[] = [];
  for (TOKEN.lastIndex = 0; ; ) {
    const token = TOKEN.exec(text)?.[1];
    if (token === undefined) throw new InvalidRule();
    if (token === '') return tokens;
    tokens.push(token);
  }
}

/** The next token is the last element of `tokens`. */
function accept(tokens: string[], token: string): boolean {
  return tokens.at(-1) === token && tokens.pop() !== undefined;
}

function expect(tokens: string[], token: string): void {
  if (!accept(tokens, token)) throw new InvalidRule();
}

function alternatives(tokens: string[], depth: number): Match[] {
  const matches: Match[] = [];
  do {
    let all = operand(tokens, depth);
    while (accept(tokens, '&&')) {
      const next = operand(tokens, depth);
      if (all.length * next.length > MAX_MATCHES) throw new InvalidRule();
      all = all.flatMap((left) => next.flatMap((right) => both(left, right)));
    }
    if (matches.length + all.length > MAX_MATCHES) throw new InvalidRule();
    matches.push(...all);
  } while (accept(tokens, '||'));
  return matches;
}

function operand(tokens: string[], depth: number): Match[] {
  if (depth > MAX_DEPTH) throw new InvalidRule();
  if (accept(tokens, '!')) {
    operand(tokens, depth + 1);
    return [{ ...ANY, unsupported: 'a negation' }];
  }
  if (accept(tokens, '(')) {
    const matches = alternatives(tokens, depth + 1);
    expect(tokens, ')');
    return matches;
  }
  const name = tokens.pop() ?? '';
  if (!/^[A-Za-z]+$/.test(name)) throw new InvalidRule();
  expect(tokens, '(');
  const matches: Match[] = [];
  do {
    const token = tokens.pop() ?? '';
    if (!/^[`"]/.test(token)) throw new InvalidRule();
    matches.push(matcher(name, token.slice(1, -1)));
  } while (accept(tokens, ','));
  expect(tokens, ')');
  return matches;
}

function matcher(name: string, value: string): Match {
  const kind = name.toLowerCase();
  // Version 2 allows patterns in braces.
  const isLiteral = !/[{\\]/.test(value);
  if (isLiteral && (kind === 'host' || kind === 'hostheader')) {
    return { ...ANY, host: value.toLowerCase().replace(/\.$/, '') };
  }
  if (isLiteral && value.startsWith('/') && (kind === 'pathprefix' || kind === 'path')) {
    return { ...ANY, path: value, unsupported: kind === 'path' ? name : undefined };
  }
  return { ...ANY, unsupported: isLiteral ? name : `${name} with a pattern` };
}

/** Returns the requests that match both sides, or nothing if the sides exclude each other. */
function both(left: Match, right: Match): Match[] {
  const [short, long] = left.path.length <= right.path.length ? [left, right] : [right, left];
  if (!long.path.startsWith(short.path)) return [];
  const unsupported = left.unsupported ?? right.unsupported;
  if (left.host === undefined || right.host === undefined || left.host === right.host) {
    return [{ host: left.host ?? right.host, path: long.path, unsupported }];
  }
  const hasWildcard = `${left.host}${right.host}`.includes('*');
  return hasWildcard ? [{ ...ANY, path: long.path, unsupported: 'two host names' }] : [];
}
