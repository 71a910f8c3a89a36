import { mkdirSync, mkdtempSync, rmSync, utimesSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test from 'ava';
import { parseChanges } from '../../../../agent/containers/files/changes.ts';
import { FileTool } from '../../../../agent/host/file-tool/io/file-tool.ts';
import { sanitized } from '../../../support/c-programs.ts';

const tool = new FileTool(await sanitized('shoal-files'));

test("diff detects a same-size file that was rewritten within the second of the image's mtime", async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'shoal-changes-'));
  t.teardown(() => rmSync(folder, { recursive: true }));
  const layer = (name: string, seconds: number) => {
    const path = join(folder, name);
    mkdirSync(path);
    for (const file of ['kept', 'rewritten'].map((name) => join(path, name))) {
      writeFileSync(file, 'a');
      utimesSync(file, 1_000_000, file.endsWith('kept') ? 1_000_000 : seconds);
    }
    return path;
  };
  // Layers come from tar streams, whose times are whole seconds.
  const layers = [layer('upper', 1_000_000.25), layer('lower', 1_000_000)];
  const list = await tool.read(['changes', ...layers], AbortSignal.timeout(100_000));
  t.deepEqual(parseChanges(list.toString()), [{ kind: 'changed', path: '/rewritten' }]);
});
