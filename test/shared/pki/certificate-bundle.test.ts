import { createPrivateKey, generateKeyPairSync } from 'node:crypto';
import test from 'ava';
import { isShoalError } from '../../../shared/errors.ts';
import { coversHost } from '../../../shared/pki/bundle.ts';
import { readBundle } from '../../../shared/pki/io/certificate-bundle.ts';
import {
  allowsIntermediate,
  createIngressCa,
  createKeyPem,
  issueRouteCertificate,
} from '../../../shared/pki/io/ingress-ca.ts';
import { createRootCa } from '../../../shared/pki/io/x509.ts';
import fc from '../../support/properties.ts';

const root = createRootCa();
const intermediate = createIngressCa(root, Date.now());
const leaf = issueRouteCertificate('*.example.com', intermediate, Date.now());
const [cert, ca, key] = [leaf.chainPem, intermediate.certificatePem, leaf.keyPem];
const all = cert + ca + key;
const read = (file: string | Buffer) => readBundle(Buffer.from(file));

test('readBundle() normalizes the ways in which people save PEM files', (t) => {
  const sec1 = createPrivateKey(key).export({ type: 'sec1', format: 'pem' });
  const files = {
    plain: all,
    reversed: key + ca + cert,
    duplicates: cert + all,
    unrelated: createRootCa().certificatePem + all,
    crlf: `\ufeff${all.replaceAll('\n', '\r\n')}`,
    utf16: Buffer.from(`\ufeff${all}`, 'utf16le'),
    indented: all.replaceAll('\n', '\n  '),
    joined: [cert, ca, key].map((part) => part.trim()).join(''),
    pkcs12: `Bag Attributes\n    friendlyName: shop\n${cert}subject=CN = x\n${ca}${key}`,
    ecparam: `-----BEGIN EC PARAMETERS-----\nBggqhkjOPQMBBw==\n-----END EC PARAMETERS-----\n${sec1}${cert}${ca}`,
  };
  for (const [name, file] of Object.entries(files))
    t.deepEqual(read(file), { ...leaf, chainPem: cert + ca }, name);
});

test('readBundle() explains why a file is unusable', (t) => {
  const pem = { type: 'pkcs8', format: 'pem' } as const;
  const encrypted = createPrivateKey(key).export({
    ...pem,
    cipher: 'aes-128-cbc',
    passphrase: 'secret',
  });
  const weak = generateKeyPairSync('rsa', { modulusLength: 1024 }).privateKey.export({
    ...pem,
    type: 'pkcs1',
  });
  const huge = issueRouteCertificate('a.'.repeat(6_000), intermediate, Date.now());
  const cases: [string, RegExp][] = [
    ['', /no PEM certificate/],
    [cert, /no PEM private key/],
    [cert + createKeyPem(), /does not match/],
    [all + createKeyPem(), /more than one private key/],
    [cert + encrypted, /encrypted/],
    [cert + weak, /at least 2048 bits/],
    [key + cert + ca.slice(0, 200), /truncated/],
    [cert.repeat(11) + key, /more than 10/],
    [huge.chainPem + huge.keyPem, /larger than 15000 bytes/],
    [all.padEnd(70_000), /larger than 64 KiB/],
  ];
  for (const [file, message] of cases)
    t.throws(() => read(file), { message, code: 'invalid-argument' });
});

test('readBundle() rejects a damaged file with invalid-argument, and never quotes the key', (t) => {
  const edit = fc.tuple(
    fc.nat(all.length - 1),
    fc.nat(2),
    fc.constantFrom('A', 'z', '/', '-', '\n', ''),
  );
  fc.assert(
    fc.property(edit, ([at, length, text]) => {
      try {
        return read(all.slice(0, at) + text + all.slice(at + length)).keyPem !== '';
      } catch (error) {
        return isShoalError(error, 'invalid-argument') && !/[\w+/]{40}/.test(error.message);
      }
    }),
    { numRuns: 500 },
  );
  t.pass();
});

test('coversHost() matches a wildcard against exactly one label', (t) => {
  const hosts = [
    'a.example.com',
    '*.example.com',
    'example.com',
    'a.b.example.com',
    '*.a.example.com',
  ];
  t.deepEqual(
    hosts.filter((host) => coversHost(leaf, host)),
    ['a.example.com', '*.example.com'],
  );
  t.false(coversHost({ names: ['a.example.com'] }, '*.example.com'));
});

test('allowsIntermediate() detects a path length of 0', (t) => {
  t.deepEqual([root.certificatePem, ca].map(allowsIntermediate), [true, false]);
});
