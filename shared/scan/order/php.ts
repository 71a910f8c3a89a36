import { compareTokens, numbers, type Token, unreadable, ZERO } from './tokens.ts';

const STAGES = ['dev', 'alpha', 'beta', 'rc', '', 'patch'];
const SHORT: Readonly<Record<string, string>> = { a: 'alpha', b: 'beta', p: 'patch', pl: 'patch' };

/** Compares Composer versions such as `v2.1.0-beta2`. Branches such as `dev-main` sort before all versions. */
export function comparePhp(a: string, b: string): number {
  const [x, y] = [parts(a), parts(b)];
  return compareTokens(x.release, y.release, ZERO) || compareTokens([x.stage], [y.stage], ZERO);
}

function parts(version: string): { release: Token[]; stage: Token } {
  const found =
    /^v?(\d+(?:\.\d+)*)(?:[-_.]?(dev|alpha|a|beta|b|rc|patch|pl|p)[-_.]?(\d*))?(?:\+.*)?$/is.exec(
      version,
    );
  if (found === null) return { release: unreadable(version), stage: ZERO };
  const [, release = '0', word = '', number = ''] = found;
  const stage = word.toLowerCase();
  return {
    release: numbers(release),
    stage: [STAGES.indexOf(SHORT[stage] ?? stage), BigInt(number)],
  };
}
