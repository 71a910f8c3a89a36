import test from 'ava';
import {
  digestOfName,
  familiarName,
  familiarReference,
  familiarRepository,
  isSameImageName,
  isServiceImage,
  normalizedName,
  parseReference,
  type Reference,
  repositoryOf,
  splitReference,
  withoutDigest,
  withTag,
} from '../../../shared/docker/reference.ts';
import { isShoalError } from '../../../shared/errors.ts';
import fc from '../../support/properties.ts';

const D = `sha256:${'a1'.repeat(32)}`;

// Each case has the input, the normalized reference and the displayed name.
const cases: [string, string, string][] = [
  ['web', 'docker.io/library/web:latest', 'web:latest'],
  ['web:1', 'docker.io/library/web:1', 'web:1'],
  ['docker.io/web', 'docker.io/library/web:latest', 'web:latest'],
  ['index.docker.io/library/web:1', 'docker.io/library/web:1', 'web:1'],
  ['team/web', 'docker.io/team/web:latest', 'team/web:latest'],
  ['docker.io/team/web:x', 'docker.io/team/web:x', 'team/web:x'],
  ['localhost/web', 'localhost/web:latest', 'localhost/web:latest'],
  ['localhost:5000/a/b:1', 'localhost:5000/a/b:1', 'localhost:5000/a/b:1'],
  ['127.0.0.1:5000/web', '127.0.0.1:5000/web:latest', '127.0.0.1:5000/web:latest'],
  ['[::1]:5000/web:1', '[::1]:5000/web:1', '[::1]:5000/web:1'],
  ['ghcr.io/o/r/x:v1.2', 'ghcr.io/o/r/x:v1.2', 'ghcr.io/o/r/x:v1.2'],
  [`web@${D}`, `docker.io/library/web@${D}`, `web@${D}`],
  [`web:1@${D}`, `docker.io/library/web@${D}`, `web@${D}`],
];
for (const [given, stored, shown] of cases) {
  test(`"${given}" is stored as "${stored}"`, (t) => {
    const reference = parseReference(given);
    t.is(normalizedName(reference), stored);
    t.is(familiarName(reference), shown);
  });
}

for (const bad of [
  '',
  ':1',
  'web:',
  'web:-x',
  'web@sha256:abc',
  'web@md5:00',
  'a//b',
  '/web',
  'web/',
  'web:1:2',
  '-web',
  'http://x/y',
  'we b',
  'x'.repeat(300),
  'f'.repeat(64),
]) {
  test(`"${bad.slice(0, 20)}" is rejected`, (t) => {
    t.true(
      isShoalError(
        t.throws(() => parseReference(bad)),
        'invalid-argument',
      ),
    );
  });
}

test('an uppercase name has its own error message', (t) => {
  t.throws(() => parseReference('library/Web'), { message: /must be lowercase/ });
});

test('familiarReference() keeps both the tag and the digest', (t) => {
  t.is(familiarReference(parseReference(`web:1@${D}`)), `web:1@${D}`);
  t.is(familiarReference(parseReference(`web@${D}`)), `web@${D}`);
  t.is(familiarRepository(parseReference('docker.io/library/a/b')), 'library/a/b');
});

test('the normalized name and the familiar name parse to the same image', (t) => {
  const part = fc.stringMatching(/^[a-z0-9]{1,8}$/);
  const host = fc.constantFrom('', 'docker.io/', 'localhost/', 'reg.example:5000/');
  const tag = fc.constantFrom('', ':1', ':v1.0-x');
  fc.assert(
    fc.property(host, fc.array(part, { minLength: 1, maxLength: 3 }), tag, (h, parts, end) => {
      const reference = parseReference(`${h}${parts.join('/')}${end}`);
      const stored = normalizedName(reference);
      t.is(normalizedName(parseReference(stored)), stored);
      t.is(normalizedName(parseReference(familiarName(reference))), stored);
    }),
  );
});

for (const [a, b, isSame] of [
  ['docker.io/library/web', 'web:latest', true],
  ['library/web:1', 'web:1', true],
  ['index.docker.io/team/web:1', 'team/web:1', true],
  ['library/team/web:1', 'team/web:1', false],
  ['registry.example/library/web:1', 'web:1', false],
  ['web:1', 'web:2', false],
] as const) {
  test(`${a} is ${isSame ? '' : 'not '}the same image as ${b}`, (t) =>
    t.is(isSameImageName(a, b), isSame));
}

const ACCEPTANCE: readonly [about: string, text: string, parses: boolean, suitsService: boolean][] =
  [
    ['an uppercase host without a dot', 'Registry/web', true, true],
    ['a host with an underscore', 'my_host.example/web', true, true],
    ['a host with an underscore and a port', 'my_host.example:5000/web', false, false],
    ['a host that ends with a dash', 'host-:5000/web', false, false],
    ['a path of 255 characters', `registry.example/${'a'.repeat(255)}`, true, true],
    ['a path of 256 characters', `registry.example/${'a'.repeat(256)}`, false, false],
    ['a path that is too long with library/', 'a'.repeat(255), false, true],
    ['an image ID', 'f'.repeat(64), false, true],
    ['a SHA-512 digest', `web@sha512:${'a'.repeat(128)}`, false, true],
    ['an empty host label', 'a..example/web', false, true],
  ];
for (const [about, text, parses, suitsService] of ACCEPTANCE) {
  test(`a reference with ${about} is ${parses ? 'parsed' : 'not parsed'}`, (t) => {
    t.is(tryParse(text) !== undefined, parses);
    t.is(isServiceImage(text), suitsService);
  });
}

for (const [text, name, tagged, repository, digest] of [
  ['web', 'web', 'web:latest', 'docker.io/library/web', undefined],
  ['host:5000/web', 'host:5000/web', 'host:5000/web:latest', 'host:5000/web', undefined],
  ['team/web:1', 'team/web', 'team/web:1', 'docker.io/team/web', undefined],
  [`web@${D}`, 'web', `web@${D}`, 'docker.io/library/web', D],
] as const) {
  test(`the parts of "${text}" are available without validation`, (t) => {
    t.is(splitReference(text).name, name);
    t.is(withTag(text), tagged);
    t.is(repositoryOf(text), repository);
    t.is(digestOfName(text), digest);
    t.is(withoutDigest(text) + (digest === undefined ? '' : `@${digest}`), text);
  });
}

test('a service can name every image that a node can parse', (t) => {
  const unit = fc.constantFrom(...'aaa1B.-_//:', 'docker.io/', 'library/', '[::1]', `@${D}`);
  fc.assert(
    fc.property(fc.string({ unit, maxLength: 7 }), (text) => {
      const reference = tryParse(text);
      if (reference === undefined) return;
      t.true(isServiceImage(text), text);
      const stored = normalizedName(reference);
      t.is(normalizedName(parseReference(stored)), stored, text);
    }),
    { numRuns: 2000 },
  );
});

test('long input is rejected in linear time', (t) => {
  for (const part of ['a', 'a-', '-', 'a.', 'a/', ':', '@', '1']) {
    const long = part.repeat(200_000);
    for (const text of [`a${long}!`, `a.${long}!/a`, `a@${long}!`]) {
      t.is(tryParse(text), undefined);
      t.false(isServiceImage(text));
    }
  }
});

function tryParse(text: string): Reference | undefined {
  try {
    return parseReference(text);
  } catch (error) {
    if (isShoalError(error, 'invalid-argument')) return undefined;
    throw error;
  }
}
