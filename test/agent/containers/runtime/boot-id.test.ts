import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test from 'ava';
import { bootId } from '../../../../agent/containers/runtime/io/boot-id.ts';

test('the boot ID changes with the kernel, and when the run directory is emptied', (t) => {
  const runDir = mkdtempSync(join(tmpdir(), 'shoal-boot-'));
  t.teardown(() => rmSync(runDir, { recursive: true, force: true }));
  const first = bootId(runDir, 'a');
  t.is(bootId(runDir, 'a'), first);
  const second = bootId(runDir, 'b');
  t.not(second, first);
  rmSync(join(runDir, 'boot-id'));
  t.not(bootId(runDir, 'b'), second);
});
