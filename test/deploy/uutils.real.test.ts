// Runs the scripts that depend on details of coreutils with uutils. test/e2e/provision.test.ts covers the rest of a server.

import { execFileSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import {
  chmodSync,
  chownSync,
  linkSync,
  lstatSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import test, { type ExecutionContext } from 'ava';
import { VolumeContents } from '../../agent/containers/runtime/mounts/io/volume-contents.ts';
import { factsScript, parseFacts } from '../../cli/provision/facts.ts';
import { sha256 } from '../../cli/provision/io/package-files.ts';
import { Shell } from '../../cli/provision/io/shell.ts';
import { buildScript, jobScript, uploadScript } from '../../cli/provision/scripts.ts';
import { DirectoryStore } from '../../manager/operations/backups/io/directory-store.ts';
import { Mount } from '../../shared/gen/containerd/types.ts';
import { errorCodeOf } from '../../shared/io/user-paths.ts';
import { TEST_CACHE } from '../support/programs.ts';

const UUTILS = join(TEST_CACHE, 'uutils/usr');
const never = new AbortController().signal;
const root = mkdtempSync(join(tmpdir(), 'shoal-uutils-'));

test.before(() => {
  const script = `#!/bin/sh
for lib in ${UUTILS}/lib/*-linux-gnu; do exec $lib/ld-linux-*.so.? --library-path $lib "${UUTILS}/bin/\${0##*/}" "$@"; done`;
  const bin = join(root, 'bin');
  mkdirSync(bin);
  for (const name of readdirSync(join(UUTILS, 'bin')))
    writeFileSync(join(bin, name), script, { mode: 0o755 });
  process.env.PATH = `${bin}:${process.env.PATH}`;
});
test.after.always(() => rmSync(root, { recursive: true }));

/** Opens a shell on a server that has no network, no daemon and a package manager that does nothing. */
async function server(t: ExecutionContext): Promise<Shell> {
  const isolate = `mount -t overlay -o lowerdir=${UUTILS}:/usr overlay /usr
export PATH=/run:/usr/bin
for directory in /run /var/cache; do mount -t tmpfs tmpfs $directory; done
for name in apt-get dpkg lslocks shoal; do printf '#!/bin/sh\n' >/run/$name; chmod +x /run/$name; done
exec sh`;
  const shell = await Shell.open('unshare', ['--mount', '--net', 'sh', '-ec', isolate]);
  t.teardown(() => shell.close());
  t.regex(await shell.run('date --version'), /uutils/);
  return shell;
}

test('the facts have the right time and the free space', async (t) => {
  const shell = await server(t);
  const startMs = Date.now();
  const output = await shell.run(factsScript([]));
  const facts = parseFacts(output, startMs, Date.now());
  t.regex(output, /^@@ time\n\d{10}\.\d{9}$/m);
  t.like(facts, { clockOffsetMs: 0, isRoot: true, membership: undefined });
  t.true(facts.freeBytes > 0);
});

test('a job builds an uploaded file, and reports all output of a failure', async (t) => {
  const shell = await server(t);
  const [input, path] = [randomBytes(300_001), '/var/cache/shoal-setup/source'];
  await shell.run(uploadScript(path, sha256(input)), { input });
  await shell.run(jobScript(buildScript('cat >package', path)));
  const encoded = await shell.run(`base64 -w 65536 ${path}.out/package`);
  t.true(input.equals(Buffer.from(encoded, 'base64')));
  await t.throwsAsync(shell.run(jobScript('echo first; sleep 0.3; echo last; exit 3')), {
    message: 'first\nlast',
  });
});

test('a backup fails if its last block does not fit on the disk', async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'shoal-uutils-'));
  execFileSync('mount', ['-t', 'tmpfs', '-o', 'size=16k', 'tmpfs', directory]);
  t.teardown(() => {
    execFileSync('umount', ['--lazy', directory]);
    rmSync(directory, { recursive: true });
  });
  // A file system without a size is not checked before the write.
  const store = new DirectoryStore(directory, async () => ({
    totalBytes: 0,
    freeBytes: 0,
    settings: {},
  }));
  await t.throwsAsync(store.put('a.backup', Readable.from([randomBytes(20_000)]), never), {
    message: /No space left on device/,
  });
  t.deepEqual(readdirSync(directory), []);
  const data = randomBytes(10_000);
  await store.put('a.backup', Readable.from([data]), never);
  t.true(data.equals(readFileSync(join(directory, 'a.backup'))));
});

test("a new volume gets the image's owners, modes and special files", async (t) => {
  const [layer, data] = [join(root, 'snapshots/1/fs'), join(root, 'volume/_data')];
  const image = join(layer, 'v');
  for (const path of [image, data]) mkdirSync(path, { recursive: true });
  writeFileSync(join(image, 'program'), 'content');
  linkSync(join(image, 'program'), join(image, 'link'));
  execFileSync('mkfifo', [join(image, 'fifo')]);
  const names = ['.', 'program', 'fifo'];
  for (const name of names) {
    chownSync(join(image, name), 999, 998);
    chmodSync(join(image, name), 0o2750);
  }
  const volume = {
    type: 'volume',
    name: 'v',
    source: data,
    target: '/v',
    readOnly: false,
    driver: 'local',
  } as const;
  const contents = new VolumeContents(join(root, 'view'), join(root, 'missing'));
  await contents.populate([Mount.create({ type: 'bind', source: layer })], [volume], never);
  for (const name of names) {
    const { uid, gid, mode, nlink } = lstatSync(join(image, name));
    t.like(lstatSync(join(data, name)), { uid, gid, mode, nlink }, name);
  }
});

test('errorCodeOf() reads the messages of versions that append the error number', (t) => {
  const stderr = "stat: cannot stat 'a: b': No such file or directory (os error 2)\n";
  t.is(errorCodeOf({ stderr }), 'ENOENT');
});
