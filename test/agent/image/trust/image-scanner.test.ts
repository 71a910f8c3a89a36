import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test from 'ava';
import { ImageScanner } from '../../../../agent/image/trust/io/image-scanner.ts';
import { imageFixture } from '../../../support/fake-host.ts';

const signal = new AbortController().signal;

function record(id: string, severity: string, fixed: string) {
  const range = { type: 'ECOSYSTEM', events: [{ introduced: '0' }, { fixed }] };
  return JSON.stringify({
    id,
    modified: '2026-01-01T00:00:00Z',
    database_specific: { severity },
    affected: [{ package: { ecosystem: 'npm', name: 'left-pad' }, ranges: [range] }],
  });
}

test('an image with known vulnerabilities is rejected with their names, and scanned once', async (t) => {
  const folder = await mkdtemp(join(tmpdir(), 'shoal-scan-'));
  t.teardown(() => rm(folder, { recursive: true }));
  const db = join(folder, 'osv.json');
  await writeFile(db, `${record('CVE-1', 'HIGH', '1.3.0')}\n${record('CVE-2', 'LOW', '1.4.0')}\n`);
  let read = 0;
  const scanner = new ImageScanner(async () => {
    read += 1;
    const externalRefs = [{ referenceLocator: 'pkg:npm/left-pad@1.2.0' }];
    return { packages: [{ name: 'left-pad', versionInfo: '1.2.0', externalRefs }] };
  });
  const candidate = { image: imageFixture(), name: 'web:1' };
  const check = (least: 'unknown' | 'high' | 'critical') =>
    scanner.check(candidate, { db, least }, signal);
  const message = 'web:1 has known vulnerabilities: CVE-1 (high) in left-pad 1.2.0, fixed in 1.3.0';
  await Promise.all([
    t.throwsAsync(check('high'), { message }),
    t.throwsAsync(check('high'), { message }),
  ]);
  await t.throwsAsync(check('high'), { message });
  t.is(read, 1);
  await t.throwsAsync(check('unknown'), {
    message: `${message}; CVE-2 (low) in left-pad 1.2.0, fixed in 1.4.0`,
  });
  await t.notThrowsAsync(check('critical'));

  // Test an updated database, and then an unusable one.
  await writeFile(db, record('CVE-1', 'HIGH', '1.1.0'));
  await t.notThrowsAsync(check('high'));
  await writeFile(db, 'not a database');
  await t.throwsAsync(check('high'), { message: /is not JSON/ });
  await rm(db);
  await t.throwsAsync(check('high'), { code: 'ENOENT' });
});
