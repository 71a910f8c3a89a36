import { readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import test from 'ava';
import { inventoryOf } from '../../../../agent/builder/sbom/inventory.ts';
import { purl } from '../../../../agent/builder/sbom/purl.ts';
import type { FoundFile } from '../../../../agent/builder/sbom/types.ts';
import fc from '../../../support/properties.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';

const file = (path: string, content: string | Uint8Array): FoundFile => ({
  kind: 'file',
  path,
  sizeBytes: content.length,
  content: Buffer.from(content),
});

async function* each(files: readonly FoundFile[]): AsyncGenerator<FoundFile> {
  yield* files;
}

/** Returns the purls of the packages in the files, followed by messages about anything that could not be read. */
async function found(...files: readonly FoundFile[]): Promise<readonly string[]> {
  const { packages, distribution, gaps } = await inventoryOf(each(files));
  return [...packages.map((one) => purl(one, distribution)), ...gaps];
}

/** Each case has a path, the file's content and the expected purls. */
const CASES: readonly (readonly [path: string, content: string, purls: readonly string[]])[] = [
  [
    'var/lib/dpkg/status',
    `Package: libssl3
Status: install ok installed
Architecture: amd64
Source: openssl
Version: 3.0.2-1+deb12u1
Description: a library
 Version: not this one

Package: gone
Status: deinstall ok config-files
Version: 1

Package: gcc-12-base
Status: install ok installed
Architecture: amd64
Source: gcc-12 (12.2.0-14)
Version: 1:12.2.0-14~x
`,
    [
      'pkg:deb/debian/gcc-12-base@1:12.2.0-14~x?arch=amd64&upstream=gcc-12%4012.2.0-14',
      'pkg:deb/debian/libssl3@3.0.2-1%2Bdeb12u1?arch=amd64&upstream=openssl',
    ],
  ],
  [
    'var/lib/dpkg/status.d/tzdata',
    'Package: tzdata\nVersion: 2024a-0\n',
    ['pkg:deb/debian/tzdata@2024a-0'],
  ],
  [
    'lib/apk/db/installed',
    'C:Q1x=\nP:libcrypto3\nV:3.1.4-r5\nA:x86_64\nL:Apache-2.0\no:openssl\nF:lib\nR:a\nV:2\n\nP:musl\nV:1.2.4-r2\nA:x86_64\no:musl\n\n',
    [
      'pkg:apk/alpine/libcrypto3@3.1.4-r5?arch=x86_64&upstream=openssl',
      'pkg:apk/alpine/musl@1.2.4-r2?arch=x86_64',
    ],
  ],
  [
    'app/package-lock.json',
    JSON.stringify({
      packages: {
        '': { name: 'app', version: '1.0.0' },
        'packages/own': { version: '1.0.0' },
        'node_modules/own': { link: true },
        'node_modules/@babel/core': { version: '7.1.0', license: 'MIT' },
        'node_modules/a/node_modules/b': { version: '2.0.0' },
        'node_modules/alias': { name: 'real', version: '3.0.0' },
      },
    }),
    ['pkg:npm/%40babel/core@7.1.0', 'pkg:npm/b@2.0.0', 'pkg:npm/real@3.0.0'],
  ],
  [
    'app/package-lock.json',
    JSON.stringify({
      dependencies: {
        a: { version: '1.0.0', dependencies: { b: { version: '2.0.0' } } },
        c: { version: 'npm:d@3.0.0' },
        e: { version: 'git+ssh://x' },
      },
    }),
    ['pkg:npm/a@1.0.0', 'pkg:npm/b@2.0.0', 'pkg:npm/d@3.0.0'],
  ],
  [
    'usr/lib/node_modules/npm/package.json',
    '{"name":"npm","version":"9.0.0"}',
    ['pkg:npm/npm@9.0.0'],
  ],
  ['usr/lib/node_modules/npm/lib/package.json', '{"name":"x","version":"9.0.0"}', []],
  [
    'app/yarn.lock',
    '# yarn lockfile v1\n\n\n"@babel/code@^7.0.0", "@babel/code@^7.1.0":\n  version "7.2.0"\n  dependencies:\n    version "9"\n\nx@1:\n  version "1.0.0"\n\ny@npm:z@^2:\n  version "2.0.0"\n',
    ['pkg:npm/%40babel/code@7.2.0', 'pkg:npm/x@1.0.0', 'pkg:npm/z@2.0.0'],
  ],
  [
    'app/yarn.lock',
    '__metadata:\n  version: 6\n\n"a@npm:^1.0.0, a@npm:^1.1.0":\n  version: 1.2.0\n  resolution: "a@npm:1.2.0"\n\n"own@workspace:.":\n  version: 0.0.0-use.local\n',
    ['pkg:npm/a@1.2.0'],
  ],
  [
    'usr/lib/python3/dist-packages/Foo_Bar-1.0.dist-info/METADATA',
    'Metadata-Version: 2.1\nName: Foo_Bar\nVersion: 1.0\nLicense: MIT\n\nVersion: 2\n',
    ['pkg:pypi/foo-bar@1.0'],
  ],
  [
    'app/poetry.lock',
    '[[package]]\nname = "a"\nversion = "1.0"\n\n[package.dependencies]\nversion = "3"\n\n[[package]]\nname = "b"\nversion = "2.0"\n\n[metadata]\nname = "c"\n',
    ['pkg:pypi/a@1.0', 'pkg:pypi/b@2.0'],
  ],
  [
    'app/Pipfile.lock',
    '{"_meta":{},"default":{"a":{"version":"==1.0"},"g":{"git":"x"}},"develop":{"b":{"version":"==2"}}}',
    ['pkg:pypi/a@1.0', 'pkg:pypi/b@2'],
  ],
  [
    'app/requirements.txt',
    '# no\na==1.0 \\\n  --hash=sha256:00\nb[x,y] == 2.0 ; python_version > "3"\nc>=3\nd==4.*\n-r other.txt\ne==5 # why\n',
    ['pkg:pypi/a@1.0', 'pkg:pypi/b@2.0', 'pkg:pypi/e@5'],
  ],
  [
    'src/go.sum',
    'github.com/Some/mod v1.2.3 h1:abc=\ngithub.com/Some/mod v1.2.3/go.mod h1:abc=\nx.org/y v0.1.0/go.mod h1:abc=\n',
    ['pkg:golang/github.com/some/mod@v1.2.3'],
  ],
  [
    'app/Gemfile.lock',
    'GIT\n  specs:\n    own (1.0)\n\nGEM\n  remote: https://rubygems.org/\n  specs:\n    nokogiri (1.13.0-x86_64-linux)\n      racc (~> 1.4)\n    racc (1.6.0)\n\nDEPENDENCIES\n  racc\n',
    ['pkg:gem/nokogiri@1.13.0?platform=x86_64-linux', 'pkg:gem/racc@1.6.0'],
  ],
  [
    'app/Cargo.lock',
    'version = 3\n\n[[package]]\nname = "own"\nversion = "0.1.0"\n\n[[package]]\nname = "rand"\nversion = "0.8.5"\nsource = "registry+https://x"\n',
    ['pkg:cargo/rand@0.8.5'],
  ],
  [
    'app/composer.lock',
    '{"packages":[{"name":"monolog/monolog","version":"2.0.0","license":["MIT"]}],"packages-dev":[{"name":"a/b","version":"v1"}]}',
    ['pkg:composer/a/b@v1', 'pkg:composer/monolog/monolog@2.0.0'],
  ],
];

for (const [path, content, purls] of CASES) {
  test(`the inventory of ${path} lists ${purls.join(' ') || 'nothing'}`, async (t) => {
    t.deepEqual(await found(file(path, content)), purls);
    t.deepEqual(await found(file(path, content.replaceAll('\n', '\r\n'))), purls, 'of Windows');
  });
}

test('only the purls of distribution packages include the distribution', async (t) => {
  const purls = await found(
    file('etc/os-release', 'NAME="Debian"\nVERSION_ID="12"\nID=debian\n'),
    file('var/lib/dpkg/status.d/a', 'Package: a\nVersion: 1\nArchitecture: all\n'),
    file('go.sum', 'x.org/y v1.0.0 h1:a=\n'),
  );
  t.deepEqual(purls, ['pkg:deb/debian/a@1?arch=all&distro=debian-12', 'pkg:golang/x.org/y@v1.0.0']);
});

/** A package's header as rpm stores it. */
function rpmHeader(fields: Readonly<Record<number, string | number>>): Buffer {
  const entries: Buffer[] = [];
  const values: Buffer[] = [];
  let place = 0;
  for (const [tag, value] of Object.entries(fields)) {
    const entry = Buffer.alloc(16);
    const bytes = typeof value === 'string' ? Buffer.from(`${value}\0`) : Buffer.alloc(4);
    if (typeof value === 'number') bytes.writeUInt32BE(value);
    [Number(tag), typeof value === 'string' ? 6 : 4, place, 1].forEach((each, at) => {
      entry.writeUInt32BE(each, at * 4);
    });
    entries.push(entry);
    values.push(bytes);
    place += bytes.length;
  }
  const head = Buffer.alloc(8);
  head.writeUInt32BE(entries.length);
  head.writeUInt32BE(place, 4);
  return Buffer.concat([head, ...entries, ...values]);
}

/** Creates an rpm database with real SQLite. Some rows fit into one page and others span many. */
function rpmDatabase(count: number): Buffer {
  const path = join(tmpdir(), `shoal-rpm-${process.pid}-${count}.sqlite`);
  const database = new DatabaseSync(path);
  try {
    database.exec(
      'CREATE TABLE Other (x); CREATE TABLE Packages (hnum INTEGER PRIMARY KEY, blob BLOB)',
    );
    const insert = database.prepare('INSERT INTO Packages VALUES (?, ?)');
    for (let at = 1; at <= count; at += 1) {
      const header = rpmHeader({
        1000: `lib${at}`,
        1001: '3.0.7',
        1002: '1.el9',
        ...(at % 2 === 0 && { 1003: 1 }),
        1014: 'ASL 2.0',
        1022: 'x86_64',
        1044: 'openssl-3.0.7-1.el9.src.rpm',
        1999: 'x'.repeat((at * 997) % 20_000),
      });
      insert.run(at, header);
    }
    return readFileSync(path);
  } finally {
    database.close();
    rmSync(path);
  }
}

test("the inventory reads rpm's SQLite database with rows of any size", async (t) => {
  const { packages, gaps } = await inventoryOf(
    each([file('var/lib/rpm/rpmdb.sqlite', rpmDatabase(300))]),
  );
  t.deepEqual(gaps, []);
  t.deepEqual(
    packages.map(({ name }) => name).sort(),
    Array.from({ length: 300 }, (_, at) => `lib${at + 1}`).sort(),
  );
  const [first] = packages;
  if (first === undefined) return t.fail();
  const fedora = { id: 'rhel', version: '9.2' };
  t.is(
    purl(first, fedora),
    'pkg:rpm/rhel/lib1@3.0.7-1.el9?arch=x86_64&distro=rhel-9.2&upstream=openssl',
  );
  t.regex(
    purl({ ...first, version: '1:2-3' }, fedora),
    /lib1@2-3\?arch=x86_64&distro=rhel-9.2&epoch=1&/,
  );
});

/** A hash database with one value, which continues over two overflow pages. */
function berkeleyDatabase(value: Buffer): Buffer {
  const pages = [0, 1, 2, 3].map(() => Buffer.alloc(512));
  const [meta, hash, ...overflow] = pages;
  meta?.writeUInt32LE(0x06_15_61, 12);
  meta?.writeUInt32LE(512, 20);
  hash?.set([2, 0, 0, 0, 0, 13, 120, 0, 100, 0], 20);
  hash?.set([3, 0, 0, 0, 2, 0, 0, 0, value.length & 255, value.length >> 8], 100);
  overflow.forEach((page, index) => {
    page.writeUInt16LE(value.copy(page, 26, index * 486), 22);
    page.writeUInt32LE(index === 0 ? 3 : 0, 16);
    page[25] = 7;
  });
  return Buffer.concat(pages);
}

const NODEJS = berkeleyDatabase(
  rpmHeader({ 1999: 'x'.repeat(500), 1000: 'npm', 1001: '9', 1002: '1', 5096: 'nodejs:18:1:a' }),
);

test("the inventory reads rpm's Berkeley DB database, including package modules", async (t) => {
  const { packages } = await inventoryOf(each([file('var/lib/rpm/Packages', NODEJS)]));
  t.deepEqual(
    packages.map((one) => purl(one, { id: 'rocky', version: '8.9' })),
    ['pkg:rpm/rocky/npm@9-1?distro=rocky-8.9&rpmmod=nodejs:18:1:a'],
  );
  t.regex(String(await found(file('var/lib/rpm/Packages', 'x'))), /not a little-endian Berkeley/);
});

test('a damaged Berkeley DB database never fails the inventory', async (t) => {
  const offsets = fc.constantFrom(21, 532, 540, 616, 620, 1040, 1046, 1053, 1552, 1558);
  await fc.assert(
    fc.asyncProperty(fc.array(fc.tuple(offsets, fc.nat(4))), async (changes) => {
      const damaged = Buffer.from(NODEJS);
      for (const [offset, byte] of changes) damaged[offset] = byte;
      const { packages, gaps } = await inventoryOf(each([file('var/lib/rpm/Packages', damaged)]));
      t.true(packages.length + gaps.length <= 1);
    }),
  );
});

const GO_MODULES =
  'path\tx.org/app\nmod\tx.org/app\t(devel)\t\ndep\tx.org/a\tv1.0.0\th1:x=\ndep\tx.org/b\tv1.0.0\n=>\tx.org/c\tv2.0.0\th1:x=\n';

function goNote(): Buffer {
  const head = Buffer.alloc(32);
  head.write('\xff Go buildinf:', 'latin1');
  head.set([8, 2], 14);
  const counted = (text: string) => {
    const bytes = Buffer.from(text);
    return Buffer.concat([Buffer.from([(bytes.length & 127) | 128, bytes.length >> 7]), bytes]);
  };
  const mark = '0'.repeat(16);
  return Buffer.concat([head, counted('go1.21.3'), counted(`${mark}${GO_MODULES}${mark}`)]);
}

test('the inventory reads the build info in Go binaries', async (t) => {
  t.deepEqual(await found({ ...file('bin/app', goNote()), kind: 'go-note' }), [
    'pkg:golang/stdlib@1.21.3',
    'pkg:golang/x.org/a@v1.0.0',
    'pkg:golang/x.org/c@v2.0.0',
  ]);
});

test('the inventory reports oversized, binary and corrupt files and reads the others', async (t) => {
  t.deepEqual(
    await found(
      { ...file('a/yarn.lock', ''), sizeBytes: 1e9, content: undefined },
      file('b/go.sum', 'a\0b'),
      file('c/composer.lock', 'null'),
      file('d/go.sum', 'x.org/y v1.0.0 h1:a=\n'),
    ),
    [
      'pkg:golang/x.org/y@v1.0.0',
      '/a/yarn.lock: file is too large (1000000000 bytes)',
      '/b/go.sum: the file is not UTF-8 text: save it as UTF-8',
      '/c/composer.lock: expected an object',
    ],
  );
});

test('no corrupt file makes the inventory fail or hang (seed 1)', async (t) => {
  const random = new SeededRandom(1);
  const below = (limit: number) => new DataView(random.bytes(4).buffer).getUint32(0) % limit;
  const samples = [
    ...CASES.map(([path, content]) => file(path, content)),
    file('var/lib/rpm/rpmdb.sqlite', rpmDatabase(20)),
    { ...file('bin/app', goNote()), kind: 'go-note' as const },
  ];
  for (const sample of samples) {
    for (let turn = 0; turn < 60; turn += 1) {
      const bytes = Buffer.from(sample.content ?? []);
      for (let change = 0; change <= turn % 5; change += 1) bytes[below(bytes.length)] = below(256);
      const content = bytes.subarray(0, turn % 3 === 0 ? below(bytes.length) : bytes.length);
      const { packages } = await inventoryOf(each([{ ...sample, content }]));
      for (const one of packages) t.regex(purl(one, undefined), /^pkg:[a-z]+\/[\w.~%:/-]+@[^ ]+$/);
    }
  }
});

test('long lines of spaces, punctuation and digits do not stall the inventory', async (t) => {
  for (const part of [
    ' ',
    '"',
    '@',
    ':',
    '\t',
    'a ',
    '1.',
    '\n ',
    '\r',
    '[',
    '=',
    '(',
    ' (',
    '-',
  ]) {
    const content = part.repeat(300_000 / part.length);
    for (const [path] of CASES) {
      const { packages } = await inventoryOf(each([file(path, content)]));
      t.deepEqual(packages, [], `${path} of ${JSON.stringify(part)}`);
    }
  }
});
