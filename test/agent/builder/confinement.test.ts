import test from 'ava';
import { planRequest } from '../../../agent/builder/solver/plan-request.ts';
import type { BuildRequest } from '../../../agent/builder/types.ts';
import { buildRequest } from '../../support/build-request.ts';

const platform = 'linux/amd64';

/** Plans a Dockerfile. The image `trigger` has an ONBUILD instruction that uses the host's network. */
function plan(text: string, given: Partial<BuildRequest>) {
  const dockerfile = { name: 'Dockerfile', content: Buffer.from(text) };
  return planRequest(buildRequest({ dockerfile, ...given }), platform, async ({ reference }) => ({
    config: reference === 'trigger' ? { OnBuild: ['RUN --network=host true'] } : {},
    platform,
  }));
}

const DENIED: readonly (readonly [string, Partial<BuildRequest>, RegExp])[] = [
  ['FROM a\nRUN --security=insecure true', {}, /^RUN --security=insecure requires/],
  ['FROM a\nRUN --network=host true', {}, /^RUN --network=host requires/],
  ['FROM a AS b\nRUN --network=host true\nFROM a\nCOPY --from=b / /', {}, /network=host/],
  ['FROM trigger', {}, /network=host/],
  ['FROM a\nADD https://files.example/a /a', {}, /^ADD with a URL/],
  ['FROM a\nADD git@git.example:shop.git /a', {}, /^ADD with a URL/],
  ['FROM a\nRUN true', { network: 'host' }, /network "host"/],
  ['FROM a\nRUN true', { network: 'blog_default' }, /network "blog_default"/],
  ['FROM a\nRUN true', { limits: { cgroupParent: '/' } }, /cgroup parent/],
  ['FROM a\nRUN true', { limits: { ulimits: [{ name: 'rtprio', soft: 9, hard: 9 }] } }, /ulimits/],
  ['FROM a\nRUN true', { cacheFrom: ['blog'] }, /build cache/],
];
for (const [text, given, message] of DENIED) {
  test(`only a build without an owner allows ${JSON.stringify([text, given])}`, async (t) => {
    await t.notThrowsAsync(plan(text, given));
    await t.throwsAsync(plan(text, { ...given, owner: 'a' }), {
      code: 'permission-denied',
      message,
    });
  });
}
