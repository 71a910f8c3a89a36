import { compareTokens, numbers, type Token, unreadable, ZERO } from './tokens.ts';

const FORM =
  /^v?(?:(\d+)!)?(\d+(?:\.\d+)*)(?:[-_.]?(a|b|c|rc|alpha|beta|pre|preview)[-_.]?(\d*))?(?:-(\d+)|[-_.]?(post|rev|r)[-_.]?(\d*))?(?:[-_.]?(dev)[-_.]?(\d*))?(?:\+([a-z0-9]+(?:[-_.][a-z0-9]+)*))?$/;
const EARLY: Readonly<Record<string, number>> = { a: 0, alpha: 0, b: 1, beta: 1 };
const CANDIDATE = 2;

/** Compares PEP 440 versions such as `1!2.0rc1.post2.dev3+local`. */
export function comparePython(a: string, b: string): number {
  const [x, y] = [parts(a), parts(b)];
  return (
    compareTokens(x.epoch, y.epoch, ZERO) ||
    compareTokens(x.release, y.release, ZERO) ||
    compareTokens(x.stage, y.stage, ZERO) ||
    compareTokens(x.local, y.local, [0])
  );
}

function parts(version: string): Record<'epoch' | 'release' | 'stage' | 'local', Token[]> {
  const found = FORM.exec(version.trim().toLowerCase());
  if (found === null) return { epoch: [], release: unreadable(version), stage: [], local: [] };
  const [, epoch = '0', release = '0', early, earlyNumber = '', dashed, post, postNumber = ''] =
    found;
  const [dev, devNumber = '', local] = found.slice(8);
  const hasPost = dashed !== undefined || post !== undefined;
  // A plain dev release sorts before the first alpha, but the dev release of a post-release does not.
  const start: Token = dev !== undefined && !hasPost ? [-1] : [3];
  return {
    epoch: numbers(epoch),
    release: numbers(release),
    stage: [
      early === undefined ? start : [EARLY[early] ?? CANDIDATE, BigInt(earlyNumber)],
      hasPost ? [0, BigInt(dashed ?? postNumber)] : [-1],
      dev === undefined ? [1] : [0, BigInt(devNumber)],
    ],
    local: (local?.split(/[-_.]/) ?? []).map(
      (part): Token => (/^\d+$/.test(part) ? [2, BigInt(part)] : [1, part]),
    ),
  };
}
