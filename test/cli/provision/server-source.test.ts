import { execFileSync, spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { SERVER_BUILD_COMMAND, serverSource } from '../../../cli/provision/io/server-source.ts';

const SCRIPT = 'deploy/debian/build-on-server.sh';

function temporaryDirectory(t: ExecutionContext): string {
  const directory = mkdtempSync(join(tmpdir(), 'shoal source '));
  t.teardown(() => rmSync(directory, { recursive: true }));
  return directory;
}

test('serverSource() packs the sources of a checkout, with executable scripts', async (t) => {
  const listing = execFileSync('tar', ['-tvzf', '-'], { input: await serverSource() }).toString();
  const modes = new Map(
    listing.split('\n').map((line) => [line.split(' ').at(-1), line.slice(0, 10)]),
  );
  for (const name of [SCRIPT, 'deploy/shoald', 'deploy/local-cluster'])
    t.is(modes.get(name), '-rwxr-xr-x', name);
  for (const name of ['package-lock.json', 'agent/main.ts', 'native/main.c', 'web/index.html'])
    t.is(modes.get(name), '-rw-r--r--', name);
  t.notRegex(listing, / (test|node_modules|dist)\//);
});

for (const status of [0, 3]) {
  test(`the build command removes the sources after the script exits with ${status}`, (t) => {
    const [source, cwd] = [temporaryDirectory(t), temporaryDirectory(t)];
    mkdirSync(join(source, 'deploy/debian'), { recursive: true });
    writeFileSync(join(source, SCRIPT), `touch "$1/built.deb"; exit ${status}`);
    const input = execFileSync('tar', ['-czf', '-', '-C', source, 'deploy']);
    t.is(spawnSync('sh', ['-c', SERVER_BUILD_COMMAND], { cwd, input }).status, status);
    t.deepEqual(readdirSync(cwd), ['built.deb']);
  });
}
