import { createPublicKey, generateKeyPairSync } from 'node:crypto';
import test from 'ava';
import { isSignedBy } from '../../../agent/image/trust/io/public-key.ts';
import {
  isEncrypted,
  newSigningKey,
  signatureOf,
  signingKey,
} from '../../../cli/image/io/signing-key.ts';
import { SEALED_KEY, SEALED_KEY_PUBLIC } from '../../support/cosign-vectors.ts';

const ec = (namedCurve: string) => generateKeyPairSync('ec', { namedCurve }).privateKey;

test('a cosign key is decrypted with its passphrase', (t) => {
  t.true(isEncrypted(SEALED_KEY));
  const key = signingKey(SEALED_KEY, 'pw');
  t.is(createPublicKey(key).export({ type: 'spki', format: 'pem' }), SEALED_KEY_PUBLIC);
  t.throws(() => signingKey(SEALED_KEY, 'other'), { message: /wrong passphrase/ });
});

test('a signature from a new key verifies only with the matching public key', (t) => {
  const { privatePem, publicPem } = newSigningKey('päss');
  const signature = signatureOf('text', signingKey(privatePem, 'päss'));
  t.true(isSignedBy(publicPem, Buffer.from('text'), signature));
  t.false(isSignedBy(publicPem, Buffer.from('texT'), signature));
  t.false(isSignedBy(SEALED_KEY_PUBLIC, Buffer.from('text'), signature));
});

test('keys from other tools are accepted, whether encrypted or not', (t) => {
  const key = ec('prime256v1');
  const plain = key.export({ type: 'pkcs8', format: 'pem' }).toString();
  const old = key.export({ type: 'sec1', format: 'pem' }).toString();
  const sealed = key
    .export({ type: 'pkcs8', format: 'pem', cipher: 'aes-256-cbc', passphrase: 'pw' })
    .toString();
  t.deepEqual([plain, old, sealed].map(isEncrypted), [false, false, true]);
  for (const pem of [plain, old, sealed]) t.true(signingKey(pem, 'pw').equals(key));
});

test('a key that cannot be used for signing is rejected', (t) => {
  const sealed = (text: string) =>
    `-----BEGIN ENCRYPTED SIGSTORE PRIVATE KEY-----\n${Buffer.from(text).toString('base64')}\n-----END ENCRYPTED SIGSTORE PRIVATE KEY-----\n`;
  const greedy = JSON.stringify({
    kdf: { name: 'scrypt', params: { N: 2 ** 30, r: 8, p: 1 }, salt: 'AAAA' },
    cipher: { name: 'nacl/secretbox', nonce: 'A'.repeat(32) },
    ciphertext: 'AAAA',
  });
  for (const pem of ['', SEALED_KEY_PUBLIC, sealed('{}'), sealed('no JSON'), sealed(greedy)]) {
    t.throws(() => signingKey(pem, 'pw'), { message: /^cannot read the private key: / });
  }
  const other = ec('secp384r1').export({ type: 'pkcs8', format: 'pem' }).toString();
  t.throws(() => signingKey(other, ''), { message: /only ECDSA P-256 keys/ });
});
