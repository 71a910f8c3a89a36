// Tests the access to users' paths on real mounts. Each test runs a script in a private mount namespace.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, constants, mkdtempSync, openSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import test, { type ExecutionContext } from 'ava';
import { PROCESSES_PER_FILE_SYSTEM } from '../../../shared/io/run-on-path.ts';

/** Mounts `hung`, which is FUSE, and `healthy`, an overlay that works but counts as a file system that can hang. */
const SET_UP = `set -e
mount -t tmpfs tmpfs "$1"
cd "$1"
mkdir hung healthy direct lower upper work
mount -t overlay -o lowerdir=lower,upperdir=upper,workdir=work overlay healthy
mount -i -c -t fuse -o fd=3,rootmode=40000,user_id=0,group_id=0,allow_other hung "$1/hung"
cd /
exec "$2" "$3" "$1"`;

async function runScript(t: ExecutionContext, name: string) {
  const directory = mkdtempSync(join(tmpdir(), 'shoal-hung-'));
  const device = openSync('/dev/fuse', constants.O_RDWR | constants.O_NONBLOCK);
  t.teardown(() => {
    closeSync(device); // Releases the blocked processes.
    rmSync(directory, { recursive: true });
  });
  const script = join(import.meta.dirname, '../../support/fixtures', name);
  const args = ['--mount', 'sh', '-c', SET_UP, 'sh', directory, process.execPath, script];
  const child = spawn('unshare', args, { stdio: ['ignore', 'pipe', 'inherit', device] });
  const [output, [status]] = await Promise.all([
    child.stdout && text(child.stdout),
    once(child, 'exit'),
  ]);
  t.is(status, 0);
  return { directory, outcomes: JSON.parse(output ?? '') };
}

test('a hung mount uses no thread and a bounded number of processes, and does not prevent an exit', async (t) => {
  const { directory, outcomes } = await runScript(t, 'hung-paths.ts');
  const timeout = (path: string, seconds: number) =>
    `cannot access ${directory}/${path}: the file system did not respond within ${seconds} s: check its server or device, or unmount it`;
  const bound = 1 + PROCESSES_PER_FILE_SYSTEM;
  t.deepEqual(outcomes, {
    program: { results: ['aborted'], children: 1 },
    samePath: { results: ['aborted'], children: 2 },
    manyPaths: { results: ['aborted'], children: bound },
    fileTool: { results: ['aborted'], children: bound + 2 },
    retries: { results: [timeout('link', 0.2)], children: bound + 2 },
    callers: ['The operation was aborted due to timeout'],
    size: timeout('hung', 5),
    stream: timeout('link', 0.2),
    executable: `${directory}/link timed out after 0.2 s`,
    backups: false,
    others: { files: true, dns: '127.0.0.1', mount: true },
  });
});

test('child processes give the same results as direct access', async (t) => {
  const { direct, mounted } = (await runScript(t, 'mounted-paths.ts')).outcomes;
  t.deepEqual(mounted, { ...direct, canHang: true });
  t.like(direct, {
    canHang: false,
    empty: [true, true, false, false],
    results: [
      { real: "/-a 'b'\n$c", isDirectory: true, content: 'EISDIR', devices: [] },
      { isDirectory: false, content: '00ff0a' },
      { real: undefined, content: 'ENOTDIR', devices: undefined },
      { real: "/-a 'b'\n$c/file" },
      { real: undefined, content: 'ELOOP' },
      { real: undefined, content: 'ENOENT' },
      { devices: [{ path: '/a b', type: 'b', major: 259, minor: 300, fileMode: 0o640 }] },
      { devices: [{ path: '' }] },
    ],
  });
  t.is(direct.sizes[0], 6);
});
