import test from 'ava';
import { sha256 } from '../../../../agent/image/io/digest.ts';
import { isSignedBy, publicKey } from '../../../../agent/image/trust/io/public-key.ts';
import {
  checkSignature,
  MAX_SIGNATURES,
  signatureLayers,
  signatureTag,
  signedDigest,
  withSignature,
} from '../../../../agent/image/trust/signature.ts';
import { isShoalError } from '../../../../shared/errors.ts';
import { signingPayload } from '../../../../shared/model/image/simple-signing.ts';
import { PAYLOAD, SIGNATURE, SIGNED_DIGEST, SIGNER } from '../../../support/cosign-vectors.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';

const payload = Buffer.from(PAYLOAD);

test("a cosign signature is parsed and matches Shoal's encoding byte for byte", (t) => {
  t.is(signingPayload('127.0.0.1:5055/web', SIGNED_DIGEST), PAYLOAD);
  t.is(signedDigest(payload), SIGNED_DIGEST);
  t.true(isSignedBy(SIGNER, payload, SIGNATURE));
  t.is(signatureTag(SIGNED_DIGEST), `sha256-${SIGNED_DIGEST.slice(7)}.sig`);
});

test('only ECDSA P-256 public keys are accepted', (t) => {
  for (const pem of ['', 'text', SIGNER.replaceAll('PUBLIC', 'PRIVATE'), SIGNER.slice(0, 90)]) {
    t.throws(() => publicKey(pem), { message: /not a PEM-encoded ECDSA P-256 public key/ });
  }
});

test('a payload of another type identifies no image', (t) => {
  const wrong = [
    '',
    'null',
    '[]',
    '{}',
    '{"critical": null}',
    PAYLOAD.replace('cosign container', 'atomic container'),
    PAYLOAD.replace('sha256:09', 'sha256:0'),
    PAYLOAD.replace('sha256:', 'sha512:'),
    PAYLOAD.replace('docker-manifest-digest', 'digest'),
  ];
  for (const text of wrong) t.is(signedDigest(Buffer.from(text)), undefined, text);
});

test('an added signature must belong to the image', (t) => {
  t.notThrows(() => checkSignature({ payload, signature: SIGNATURE }, SIGNED_DIGEST));
  const other = `sha256:${'0'.repeat(64)}`;
  t.throws(() => checkSignature({ payload, signature: SIGNATURE }, other));
  for (const signature of ['', 'no base64!', 'A'.repeat(2000)]) {
    t.throws(() => checkSignature({ payload, signature }, SIGNED_DIGEST), { message: /base64/ });
  }
});

test('adding a signature preserves what other tools wrote to the signature image', (t) => {
  const first = withSignature(undefined, { payload, signature: SIGNATURE }, sha256);
  const document = JSON.parse(Buffer.from(first.manifest).toString());
  document.layers[0].annotations['dev.sigstore.cosign/bundle'] = '{"a":1}';
  document.layers.push({ ...document.layers[0], mediaType: 'text/other', annotations: undefined });
  const before = Buffer.from(JSON.stringify(document));
  const { manifest, config } = withSignature(before, { payload, signature: 'QUJD' }, sha256);
  const after = JSON.parse(Buffer.from(manifest).toString());
  t.deepEqual(after.layers.slice(0, 2), JSON.parse(before.toString()).layers);
  t.is(after.config.digest, sha256(config.bytes));
  t.deepEqual(
    signatureLayers(manifest).map(({ signature }) => signature),
    [SIGNATURE, 'QUJD'],
  );
});

test('an image can have at most 64 signatures', (t) => {
  const add = (before: Uint8Array | undefined) =>
    withSignature(before, { payload, signature: SIGNATURE }, sha256).manifest;
  let manifest: Uint8Array | undefined;
  for (let count = 0; count < MAX_SIGNATURES; count += 1) manifest = add(manifest);
  t.throws(() => add(manifest), { message: /already has the maximum of 64 signatures/ });
});

for (let seed = 1; seed <= 5; seed += 1) {
  test(`corrupt signature documents are rejected or yield no signatures, seed ${seed}`, (t) => {
    const random = new SeededRandom(seed);
    const { manifest } = withSignature(undefined, { payload, signature: SIGNATURE }, sha256);
    for (let round = 0; round < 300; round += 1) {
      const bytes = Buffer.from(round % 2 === 0 ? manifest : payload);
      for (let change = 0; change < 3; change += 1) {
        bytes[Math.floor(random.next() * bytes.length)] = Math.floor(random.next() * 256);
      }
      if (round % 2 === 1) {
        const digest = signedDigest(bytes);
        t.true(digest === undefined || /^sha256:[0-9a-f]{64}$/.test(digest));
        continue;
      }
      try {
        t.true(signatureLayers(bytes).length <= 1);
      } catch (error) {
        t.true(isShoalError(error, 'invalid-argument'), String(error));
      }
    }
  });
}
