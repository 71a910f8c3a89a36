import test from 'ava';
import { installedOf } from '../../../shared/scan/ecosystems.ts';
import type { OsvAffected, OsvEvent, OsvRecord } from '../../../shared/scan/osv.ts';
import { scanned } from '../../../shared/scan/scan.ts';
import { cvss3, type Severity } from '../../../shared/scan/severity.ts';

const record = (
  ecosystem: string,
  name: string,
  events: readonly OsvEvent[],
  more: Partial<OsvRecord & OsvAffected> = {},
): OsvRecord => {
  const { versions, ecosystem_specific, ...rest } = more;
  const range = { type: 'ECOSYSTEM', events };
  const affected = {
    package: { ecosystem, name },
    ranges: [{ type: 'GIT', events: [{ introduced: '0' }] }, range],
    ...(versions && { versions }),
    ...(ecosystem_specific && { ecosystem_specific }),
  };
  return { id: 'X-1', summary: 'bad', affected: [affected], ...rest };
};

async function* each(records: readonly OsvRecord[]) {
  yield* records;
}

async function found(
  [name, version, purl]: readonly [string, string, string],
  records: readonly OsvRecord[],
  least: Severity = 'unknown',
): Promise<string[]> {
  const packages = [{ name, versionInfo: version, externalRefs: [{ referenceLocator: purl }] }];
  const { findings, notes } = await scanned({ packages }, each(records), least);
  return [...findings.map((one) => `${one.id} ${one.severity} ${one.fixedIn}`.trim()), ...notes];
}

const SSL = [
  'libssl3',
  '3.0.11-1~deb12u1+b1',
  'pkg:deb/debian/libssl3@3.0.11-1~deb12u1%2Bb1?arch=amd64&distro=debian-12&upstream=openssl%403.0.11-1~deb12u1',
] as const;
const NPM = ['@a/b', '1.5.0', 'pkg:npm/%40a/b@1.5.0'] as const;
const ZERO: OsvEvent = { introduced: '0' };
const fixed = (version: string): OsvEvent => ({ fixed: version });

test('a package is matched by its source package, within its own distribution release', async (t) => {
  const fix = [ZERO, fixed('3.0.11-1~deb12u2')];
  t.deepEqual(await found(SSL, [record('Debian:12', 'openssl', fix)]), [
    'X-1 unknown 3.0.11-1~deb12u2',
  ]);
  t.deepEqual(await found(SSL, [record('Debian', 'openssl', fix)]), [
    'X-1 unknown 3.0.11-1~deb12u2',
  ]);
  t.deepEqual(await found(SSL, [record('Debian:13', 'openssl', fix)]), [
    'packages of Debian:12 not checked (1): the database has no advisories for them',
  ]);
  t.deepEqual(await found(SSL, [record('Debian:12', 'libssl3', fix)]), []);
  t.deepEqual(
    await found(SSL, [record('Debian:12', 'openssl', [ZERO, fixed('3.0.11-1~deb12u1')])]),
    [],
  );
  t.deepEqual(await found(SSL, [record('Debian:12', 'openssl', [ZERO])]), ['X-1 unknown']);
  t.deepEqual(await found(SSL, [record('npm', 'openssl', [ZERO])]), [
    'packages of Debian:12 not checked (1): the database has no advisories for them',
  ]);
});

for (const [events, expected] of [
  [[ZERO, fixed('1.5.0')], undefined],
  [[ZERO, fixed('1.5.1')], '1.5.1'],
  [[ZERO, fixed('1.2.0'), { introduced: '1.4.0' }, fixed('1.10.0')], '1.10.0'],
  [[fixed('1.10.0'), { introduced: '1.4.0' }, fixed('1.2.0'), ZERO], '1.10.0'],
  [[ZERO, fixed('1.2.0'), { introduced: '1.6.0' }], undefined],
  [[ZERO, { last_affected: '1.5.0' }], ''],
  [[ZERO, { last_affected: '1.4.9' }], undefined],
  [[ZERO, { limit: '1.5.0' }], undefined],
  [[{ introduced: '1.5.0' }], ''],
] as const satisfies readonly (readonly [readonly OsvEvent[], string | undefined])[]) {
  test(`1.5.0 in ${JSON.stringify(events)}: ${expected ?? 'not affected'}`, async (t) => {
    t.deepEqual(
      await found(NPM, [record('npm', '@a/b', events)]),
      expected === undefined ? [] : [`X-1 unknown ${expected}`.trim()],
    );
  });
}

test('explicitly listed versions match, and withdrawn records are ignored', async (t) => {
  t.deepEqual(await found(NPM, [record('npm', '@a/b', [], { versions: ['1.4.0', '1.5.0'] })]), [
    'X-1 unknown',
  ]);
  t.deepEqual(
    await found(NPM, [record('npm', '@a/b', [ZERO], { withdrawn: '2024-01-01T00:00:00Z' })]),
    [],
  );
});

test('--severity hides less severe findings and reports how many have no severity', async (t) => {
  const records = [
    record('npm', '@a/b', [ZERO], { id: 'A', database_specific: { severity: 'MODERATE' } }),
    record('npm', '@a/b', [ZERO], {
      id: 'B',
      severity: [{ type: 'CVSS_V3', score: 'CVSS:3.1/AV:N/AC:L/PR:N/UI:N/S:U/C:H/I:H/A:H' }],
    }),
    record('npm', '@a/b', [ZERO], { id: 'C' }),
    record('npm', '@a/b', [ZERO], { id: 'D', ecosystem_specific: { urgency: 'high' } }),
  ];
  t.deepEqual(await found(NPM, records), ['B critical', 'D high', 'A medium', 'C unknown']);
  t.deepEqual(await found(NPM, records, 'high'), [
    'B critical',
    'D high',
    'findings without a severity not shown (1): omit --severity to see them',
  ]);
});

// Vectors and scores of published advisories and of the specification's examples.
for (const [vector, score] of [
  ['CVSS:3.1/AV:N/AC:L/PR:N/UI:N/S:C/C:H/I:H/A:H', 10],
  ['CVSS:3.1/AV:N/AC:L/PR:N/UI:N/S:U/C:H/I:N/A:N', 7.5],
  ['CVSS:3.0/AV:N/AC:L/PR:N/UI:R/S:C/C:L/I:L/A:N', 6.1],
  ['CVSS:3.1/AV:L/AC:L/PR:L/UI:N/S:U/C:H/I:H/A:H', 7.8],
  ['CVSS:3.1/AV:N/AC:L/PR:N/UI:N/S:U/C:N/I:N/A:N', 0],
  ['CVSS:3.1/AV:N', undefined],
  ['CVSS:4.0/AV:N/AC:L', undefined],
] as const) {
  test(`${vector} scores ${score}`, (t) => t.is(cvss3(vector), score));
}

test('purls are converted to OSV package names', (t) => {
  const of = (name: string, version: string, purl: string) => {
    const one = installedOf(name, version, purl);
    return one && `${one.ecosystem}:${one.release} ${one.subject.name} ${one.subject.version}`;
  };
  t.deepEqual(
    [
      of(
        'libcrypto3',
        '3.1.4-r5',
        'pkg:apk/alpine/libcrypto3@3.1.4-r5?arch=x86_64&distro=alpine-3.18.4&upstream=openssl',
      ),
      of('libc6', '2.35-0', 'pkg:deb/ubuntu/libc6@2.35-0?distro=ubuntu-22.04&upstream=glibc'),
      of('Foo_Bar', '1', 'pkg:pypi/foo-bar@1'),
      of('github.com/Some/mod', 'v1.0.0', 'pkg:golang/github.com/some/mod@v1.0.0'),
      of(
        'openssl-libs',
        '1:3.0.7-1.el9',
        'pkg:rpm/rocky/openssl-libs@3.0.7-1.el9?distro=rocky-9.2&epoch=1&upstream=openssl',
      ),
      of('curl', '1', 'pkg:rpm/fedora/curl@1?distro=fedora-40'),
    ],
    [
      'Alpine:v3.18 openssl 3.1.4-r5',
      'Ubuntu:22.04 glibc 2.35-0',
      'PyPI: foo-bar 1',
      'Go: github.com/Some/mod v1.0.0',
      'Rocky Linux:9 openssl 1:3.0.7-1.el9',
      undefined,
    ],
  );
});

const rpm = (name: string, version: string, more: string, distro = 'rocky') =>
  [name, version, `pkg:rpm/${distro}/${name}@0?distro=${distro}-9.3&${more}`] as const;
const LIBS = rpm('openssl-libs', '1:3.0.7-24.el9', 'upstream=openssl');
const ERRNO = rpm('perl-Errno', '1.30-481.el9', 'upstream=perl%405.32.1-481.el9');
const NODE = rpm('nodejs', '1:18.1-1.module+el9.3.0+1', 'rpmmod=nodejs:18:903:rhel9');

for (const [title, installed, name, fix, module, isAffected] of [
  ['its source package', LIBS, 'openssl', '1:3.0.7-25.el9_3', '', true],
  ['its own name', LIBS, 'openssl-libs', '1:3.0.7-25.el9_3', '', true],
  ['the installed version', LIBS, 'openssl', '1:3.0.7-24.el9', '', false],
  ['an earlier epoch', LIBS, 'openssl', '0:3.0.8-1.el9', '', false],
  ['its source with another epoch, installed', ERRNO, 'perl', '4:5.32.1-481.el9', '', false],
  ['its source with another epoch, newer', ERRNO, 'perl', '4:5.32.1-482.el9', '', true],
  ['its module stream', NODE, 'nodejs', '1:18.2-1.module+el9.4.0+2', 'nodejs:18', true],
  ['an unnamed module stream', NODE, 'nodejs', '1:18.2-1.module+el9.4.0+2', 'nodejs', true],
  ['another module stream', NODE, 'nodejs', '1:20.2-1.module+el9.4.0+2', 'nodejs:20', false],
  ['a module that is not installed', LIBS, 'openssl', '1:4-1.module_el9.4.0+2', '', false],
] as const) {
  test(`an rpm is ${isAffected ? '' : 'not '}affected by an advisory for ${title}`, async (t) => {
    const summary = `Moderate: ${module} security update`;
    const advisory = record('Rocky Linux:9', name, [ZERO, fixed(fix)], { summary });
    t.deepEqual(await found(installed, [advisory]), isAffected ? [`X-1 medium ${fix}`] : []);
  });
}

test('an AlmaLinux advisory that lists a package and its source is one finding', async (t) => {
  const installed = rpm('openssl-libs', '1:3-1.el9', 'upstream=openssl', 'almalinux');
  const affected = ['openssl', 'openssl-libs'].flatMap(
    (name) => record('AlmaLinux:9', name, [ZERO, fixed('1:3-2.el9')]).affected,
  );
  const advisory = { id: 'ALSA-1', summary: 'Important: openssl security update', affected };
  t.deepEqual(await found(installed, [advisory]), ['ALSA-1 high 1:3-2.el9']);
});

const TOOL = ['tool', '1.0-1', 'pkg:deb/ubuntu/tool@1.0-1?distro=ubuntu-24.04'] as const;

test('Ubuntu Pro records apply to an image of their release, and other variants do not', async (t) => {
  const records = [
    'Ubuntu:24.04:LTS',
    'Ubuntu:Pro:24.04:LTS',
    'Ubuntu:Pro:22.04:LTS',
    'Ubuntu:Pro:FIPS:24.04:LTS',
  ].map((id) => record(id, 'tool', [ZERO], { id }));
  t.deepEqual(await found(TOOL, records), [
    'Ubuntu:24.04:LTS unknown',
    'Ubuntu:Pro:24.04:LTS unknown',
  ]);
});

test("Ubuntu's priority takes precedence over CVSS, wherever a record has it", async (t) => {
  const cvss = { type: 'CVSS_V3', score: 'CVSS:3.1/AV:N/AC:L/PR:N/UI:N/S:U/C:H/I:H/A:H' };
  const priority = (score: string) => [cvss, { type: 'Ubuntu', score }];
  const rated = async (score: string, more: OsvAffected) => {
    const { affected } = record('Ubuntu:24.04:LTS', 'tool', [ZERO]);
    const advisory = {
      id: 'U',
      severity: priority(score),
      affected: [{ ...affected[0], ...more }],
    };
    return String(await found(TOOL, [advisory]));
  };
  t.is(await rated('low', {}), 'U low');
  t.is(await rated('untriaged', {}), 'U critical');
  t.is(await rated('high', { ecosystem_specific: { ubuntu_priority: 'negligible' } }), 'U low');
  const cves = [{ severity: priority('low') }, { severity: priority('medium') }, null];
  t.is(await rated('', { database_specific: { cves_map: { cves } } }), 'U medium');
});
