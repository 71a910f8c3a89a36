import test from 'ava';
import { ImageTrust } from '../../../../agent/image/trust/image-trust.ts';
import type { ImagePolicy } from '../../../../agent/image/trust/policy.ts';
import { newSigningKey, signatureOf, signingKey } from '../../../../cli/image/io/signing-key.ts';
import { ShoalError } from '../../../../shared/errors.ts';
import { signingPayload } from '../../../../shared/model/image/simple-signing.ts';
import { imageFixture } from '../../../support/fake-host.ts';
import { TrustParts } from '../../../support/trust-parts.ts';

const signal = new AbortController().signal;
const NAME = 'registry.example/web:1';
const [ci, other] = [newSigningKey(''), newSigningKey('')];
const key = signingKey(ci.privatePem, '');

const made = imageFixture({ tags: [NAME] });
const pulled = imageFixture({
  tags: [NAME],
  repoDigests: [`registry.example/web@${made.targetDigest}`],
});
const signatureFor = (digest: string) => {
  const payload = signingPayload('registry.example/web', digest);
  return { payload: Buffer.from(payload), signature: signatureOf(payload, key) };
};
const SIGNED_BY_CI: ImagePolicy = {
  signedBy: ['/ci.pub'],
  for: ['registry.example/*'],
  command: [],
};

function setUp(policy?: ImagePolicy) {
  const parts = new TrustParts();
  parts.policy = policy;
  parts.keys.set('/ci.pub', ci.publicPem);
  parts.keys.set('/other.pub', other.publicPem);
  return { parts, trust: new ImageTrust(parts) };
}

test('the signature of an image without a registry is stored on this host', async (t) => {
  const { parts, trust } = setUp();
  const candidate = { image: made, name: NAME };
  const signature = signatureFor(made.targetDigest);
  t.is(await trust.add(candidate, signature, signal), undefined);
  t.is(parts.pushed.size, 0);
  await t.notThrowsAsync(trust.verify(candidate, [other.publicPem, ci.publicPem], signal));
  await t.throwsAsync(trust.verify(candidate, [other.publicPem], signal), {
    message: /is not signed by a trusted key: all signatures of the image are from other keys/,
  });
  t.deepEqual(await trust.list(candidate, signal), {
    repository: 'registry.example/web',
    signatures: [signature],
  });
});

test('a signature from another node is accepted and stored locally', async (t) => {
  const { trust } = setUp(SIGNED_BY_CI);
  const good = signatureFor(made.targetDigest);
  const wrong = signatureFor(`sha256:${'0'.repeat(64)}`);
  const among = (...signatures: (typeof good)[]) => ({ signatures: async () => signatures });
  const candidate = { image: made, name: NAME };
  await t.throwsAsync(trust.admit({ ...candidate, neighbours: among(wrong) }, signal), {
    message: /all signatures of the image are from other keys$/,
  });
  await t.notThrowsAsync(trust.admit({ ...candidate, neighbours: among(wrong, good) }, signal));
  t.deepEqual(await trust.localSignatures(made.targetDigest), [good]);
  await t.notThrowsAsync(trust.admit(candidate, signal));
});

test('a signature is pushed with its image, and another host finds it in the registry', async (t) => {
  const { parts, trust } = setUp();
  const candidate = { image: pulled, name: NAME };
  const storedAs = await trust.add(candidate, signatureFor(pulled.targetDigest), signal);
  t.is(storedAs, `registry.example/web:${pulled.targetDigest.replace(':', '-')}.sig`);

  const away = setUp(SIGNED_BY_CI);
  await t.throwsAsync(away.trust.admit(candidate, signal), { code: 'permission-denied' });
  for (const [name, signatures] of parts.pushed) away.parts.pushed.set(name, signatures);
  await t.notThrowsAsync(away.trust.admit(candidate, signal));
  away.parts.registryFailure = new ShoalError('unavailable', 'no route');
  await t.notThrowsAsync(away.trust.admit(candidate, signal), 'it was kept');
});

test("a pull stores the image's signatures if a policy is set", async (t) => {
  const candidate = { image: pulled, name: NAME };
  const signature = signatureFor(pulled.targetDigest);
  const wrong = signatureFor(`sha256:${'0'.repeat(64)}`);
  for (const policy of [undefined, SIGNED_BY_CI]) {
    const { parts, trust } = setUp(policy);
    parts.pushed.set(`registry.example/web@${pulled.targetDigest}`, [wrong, signature]);
    await trust.cacheSignatures(candidate, signal);
    t.deepEqual(parts.kept.get(pulled.targetDigest), policy && [signature]);
    parts.registryFailure = new ShoalError('unauthenticated', 'no credentials');
    await t.notThrowsAsync(trust.cacheSignatures(candidate, signal));
    await t.notThrowsAsync(trust.admit(candidate, signal));
  }
});

test('a signature for another image is ignored and cannot be added', async (t) => {
  const { parts, trust } = setUp(SIGNED_BY_CI);
  const wrong = signatureFor(`sha256:${'0'.repeat(64)}`);
  const candidate = { image: pulled, name: NAME };
  await t.throwsAsync(trust.add(candidate, wrong, signal), { code: 'invalid-argument' });
  parts.kept.set(pulled.targetDigest, [wrong]);
  parts.pushed.set(`registry.example/web@${pulled.targetDigest}`, [wrong]);
  await t.throwsAsync(trust.admit(candidate, signal), { code: 'permission-denied' });
});

// Each case has a description, a policy, a setup function and the expected error message.
const REFUSALS: readonly [string, Partial<ImagePolicy>, (parts: TrustParts) => void, RegExp][] = [
  ['it is not signed', {}, () => undefined, /no signature found: manifest unknown$/],
  [
    'its registry is unavailable',
    {},
    (parts) => {
      parts.registryFailure = new ShoalError('unavailable', 'no route');
    },
    /no signature found: no route$/,
  ],
  ['the key cannot be read', { signedBy: ['/gone.pub'] }, () => undefined, /no such file/],
  [
    'the key is invalid',
    {},
    (parts) => {
      parts.keys.set('/ci.pub', 'x');
      parts.kept.set(pulled.targetDigest, [signatureFor(pulled.targetDigest)]);
    },
    /not a PEM-encoded ECDSA P-256 public key/,
  ],
  [
    'the policy specifies no check',
    { signedBy: [] },
    () => undefined,
    /specifies no keys, command or vulnerability scan/,
  ],
  [
    'it has known vulnerabilities',
    { signedBy: [], scan: { db: '/osv.zip', least: 'high' } },
    (parts) => {
      parts.vulnerable = new Error('web:1 has known vulnerabilities: CVE-1');
    },
    /: web:1 has known vulnerabilities: CVE-1$/,
  ],
  [
    'the policy command fails',
    { signedBy: [], command: ['/may-run'] },
    (parts) => {
      parts.refusal = new Error('too old');
    },
    /: too old$/,
  ],
];
for (const [what, change, arrange, reason] of REFUSALS) {
  test(`an image is rejected when ${what}`, async (t) => {
    const { parts, trust } = setUp({ ...SIGNED_BY_CI, ...change });
    arrange(parts);
    const error = await t.throwsAsync(trust.admit({ image: pulled, name: NAME }, signal), {
      code: 'permission-denied',
      message: reason,
    });
    t.regex(error?.message ?? '', /^rejected by the image policy of this host: /);
    const elsewhere = imageFixture({ tags: ['web:1'] });
    await t.notThrowsAsync(trust.admit({ image: elsewhere, name: 'web:1' }, signal));
  });
}

test('the policy command receives the name and digest of the image to run', async (t) => {
  const { parts, trust } = setUp({ signedBy: [], for: [], command: ['/may-run', '--strict'] });
  await trust.admit({ image: pulled, name: NAME }, signal);
  t.deepEqual(parts.asked, [['/may-run', '--strict', NAME, pulled.targetDigest]]);
});
