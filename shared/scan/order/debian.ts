import { compareTokens, type Token, ZERO } from './tokens.ts';

/** Compares versions as `dpkg --compare-versions` does, by epoch, upstream version and revision. */
export function compareDebian(a: string, b: string): number {
  const [x, y] = [parts(a), parts(b)];
  return (
    compareTokens(x.epoch, y.epoch, ZERO) ||
    compareTokens(x.upstream, y.upstream, ZERO) ||
    compareTokens(x.revision, y.revision, ZERO)
  );
}

function parts(version: string) {
  const [, epoch = '', rest = version] = /^(\d+):(.*)$/s.exec(version) ?? [];
  const dash = rest.lastIndexOf('-');
  return {
    epoch: tokens(epoch),
    upstream: tokens(dash < 0 ? rest : rest.slice(0, dash)),
    revision: tokens(dash < 0 ? '' : rest.slice(dash + 1)),
  };
}

/**
 * Splits a version into alternating non-digit and digit runs. A tilde sorts before the end of a run, and letters sort
 * before other characters.
 */
function tokens(text: string): Token[] {
  return [...text.matchAll(/(\D*)(\d*)/g)].flatMap(([, marks = '', number = '']) => [
    ...[...marks].map((mark): Token => [rankOf(mark), 0n]),
    ZERO,
    [0, BigInt(number)],
  ]);
}

function rankOf(mark: string): number {
  if (mark === '~') return -1;
  const code = mark.codePointAt(0) ?? 0;
  return /[a-z]/i.test(mark) ? code : code + 256;
}
