import { compareTokens, type Token, ZERO } from './tokens.ts';

const END: Token = [0];

/** Compares versions as rpm does, by epoch, version and release. */
export function compareRpm(a: string, b: string): number {
  const [x, y] = [parts(a), parts(b)];
  return (
    compareTokens(x.epoch, y.epoch, ZERO) ||
    compareTokens(x.version, y.version, END) ||
    compareTokens(x.release, y.release, END)
  );
}

function parts(text: string) {
  const [, epoch = '0', rest = text] = /^(\d+):(.*)$/s.exec(text) ?? [];
  const dash = rest.lastIndexOf('-');
  return {
    epoch: [[0, BigInt(epoch)]] as const,
    version: tokens(dash < 0 ? rest : rest.slice(0, dash)),
    release: tokens(dash < 0 ? '' : rest.slice(dash + 1)),
  };
}

/**
 * Splits a version into tokens that sort in this order: tilde, end of version, caret, letters, numbers. Other
 * characters are separators.
 */
function tokens(text: string): Token[] {
  return [...text.matchAll(/\d+|[a-z]+|[~^]/gi)].map(([part]): Token => {
    if (part === '~') return [-1];
    if (part === '^') return [1];
    return /\d/.test(part) ? [3, BigInt(part)] : [2, part];
  });
}
