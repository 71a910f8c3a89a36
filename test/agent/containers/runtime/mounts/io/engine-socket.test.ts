import { mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test from 'ava';
import { engineSocketSource } from '../../../../../../agent/containers/runtime/mounts/io/engine-socket.ts';

test('only bind mounts of the engine socket are redirected to the persistent socket', (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'shoal-socket-'));
  t.teardown(() => rmSync(folder, { recursive: true }));
  const at = (name: string) => join(folder, name);
  const [own, kept, docker] = [at('shoal.sock'), at('kept.sock'), at('docker.sock')];
  const places = { own, kept, docker: [docker] };
  writeFileSync(own, '');
  t.is(engineSocketSource(docker, places), own, 'no Docker, and nothing kept');
  writeFileSync(kept, '');
  t.is(engineSocketSource(docker, places), kept);
  t.is(engineSocketSource(own, places), kept);
  t.is(engineSocketSource('/srv', places), '/srv');
  symlinkSync('shoal.sock', docker);
  t.is(engineSocketSource(docker, places), kept, 'the link that the set-up makes');
  rmSync(docker);
  writeFileSync(docker, '');
  t.is(engineSocketSource(docker, places), docker, 'a real Docker');
});
