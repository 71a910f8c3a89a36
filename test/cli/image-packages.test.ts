import { execFile } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test from 'ava';
import type { Package } from '../../agent/builder/sbom/types.ts';
import { CLI } from '../support/cli.ts';
import { EngineHost } from '../support/engine-host.ts';

let host: EngineHost;
test.before(async () => {
  host = await EngineHost.start();
  const listed = (one: Package) => ({ ...one, paths: ['var/lib/dpkg/status'] });
  host.inventory = {
    distribution: { id: 'debian', version: '12' },
    packages: [
      listed({
        type: 'deb',
        name: 'libssl3',
        version: '3.0.2-1',
        arch: 'amd64',
        source: { name: 'openssl', version: '3.0.2-1' },
      }),
      listed({ type: 'npm', name: '@scope/thing', version: '1.2.3', license: 'My own' }),
    ],
    gaps: ['/a/yarn.lock: not a text file'],
  };
});
test.after.always(() => host?.close());

function shoal(...args: string[]) {
  return new Promise<{ code: number; stdout: string; stderr: string }>((resolve) => {
    const child = execFile(
      process.execPath,
      [CLI, '--host', `unix://${host.socketPath}`, ...args],
      (_, stdout, stderr) => resolve({ code: child.exitCode ?? -1, stdout, stderr }),
    );
  });
}

const DATABASE = [
  {
    id: 'DEBIAN-CVE-1',
    summary: 'Reads too much \x1b[31m',
    database_specific: { severity: 'HIGH' },
    affected: [
      {
        package: { ecosystem: 'Debian:12', name: 'openssl' },
        ranges: [
          { type: 'ECOSYSTEM', events: [{ introduced: '0' }, { fixed: '3.0.2-1+deb12u1' }] },
        ],
      },
    ],
  },
  {
    id: 'GHSA-2',
    summary: 'Writes too much',
    database_specific: { severity: 'LOW' },
    affected: [{ package: { ecosystem: 'npm', name: '@scope/thing' }, versions: ['1.2.3'] }],
  },
];

test('image scan reports the vulnerabilities that a database lists, and exits with code 1', async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'shoal-scan-'));
  t.teardown(() => rmSync(folder, { recursive: true }));
  const file = join(folder, 'all.json');
  writeFileSync(file, JSON.stringify(DATABASE));
  const all = await shoal('image', 'scan', 'web:1', '--db', file);
  t.is(
    all.stdout,
    `PACKAGE       INSTALLED  FIXED IN         ID            SEVERITY  SUMMARY
libssl3       3.0.2-1    3.0.2-1+deb12u1  DEBIAN-CVE-1  high      Reads too much ?[31m
@scope/thing  1.2.3      -                GHSA-2        low       Writes too much
`,
  );
  t.is(all.stderr, 'shoal: Not read:\nshoal: /a/yarn.lock: not a text file\n');
  t.is(all.code, 1);
  const high = await shoal(
    'image',
    'scan',
    'web:1',
    '--db',
    file,
    '--severity',
    'high',
    '--format',
    'json',
  );
  t.deepEqual(
    (JSON.parse(high.stdout) as { id: string }[]).map(({ id }) => id),
    ['DEBIAN-CVE-1'],
  );
  const critical = await shoal('image', 'scan', 'web:1', '--db', file, '--severity=critical');
  t.is(critical.code, 0, critical.stderr);
  t.is((await shoal('image', 'scan', 'web:1')).code, 2);
  t.is((await shoal('image', 'scan', 'web:1', '--db', file, '--severity=bad')).code, 2);
});

test('image sbom prints the packages as SPDX', async (t) => {
  const [name = ''] = (await host.images.list())[0]?.tags ?? [];
  const { code, stdout } = await shoal('image', 'sbom', name);
  t.is(code, 0);
  t.like(JSON.parse(stdout), {
    spdxVersion: 'SPDX-2.3',
    name,
    comment: 'Not read:\n/a/yarn.lock: not a text file',
    packages: {
      1: { name: 'libssl3', versionInfo: '3.0.2-1', licenseDeclared: 'NOASSERTION' },
      2: { name: '@scope/thing', licenseDeclared: 'LicenseRef-1' },
    },
    hasExtractedLicensingInfos: [
      {
        licenseId: 'LicenseRef-1',
        extractedText: 'My own',
        name: 'License as declared by the package',
      },
    ],
  });
  const missing = await shoal('image', 'sbom', 'no/such:1');
  t.is(missing.code, 1);
  t.regex(missing.stderr, /^shoal: No such image: no\/such:1/);
});
