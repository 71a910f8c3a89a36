import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test from 'ava';
import { referenceVersion } from './reference.ts';

const directory = mkdtempSync(join(tmpdir(), 'shoal-reference-'));
test.after.always(() => rmSync(directory, { recursive: true }));

function dockerd(version: string): string {
  const path = join(directory, version);
  writeFileSync(path, `#!/bin/sh\necho 'Docker version ${version}, build 1'\n`, { mode: 0o755 });
  return path;
}

test('referenceVersion() accepts dockerd 28.5 and later versions', (t) => {
  t.deepEqual(
    ['28.5.2+dfsg4', '28.10.0', '29.0.1'].map((version) => referenceVersion(dockerd(version))),
    ['28.5', '28.10', '29.0'],
  );
});

test('referenceVersion() throws with the cause if the comparison cannot run', (t) => {
  t.throws(() => referenceVersion(dockerd('28.4.0')), { message: /reports "Docker version 28.4/ });
  t.throws(() => referenceVersion(dockerd('27.9.0')), { message: /needs dockerd 28.5 or later/ });
  t.throws(() => referenceVersion(join(directory, 'missing')), { message: /ENOENT/ });
});
