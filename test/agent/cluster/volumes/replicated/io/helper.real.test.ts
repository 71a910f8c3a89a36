// Runs the real shoal-drbd binary. A tmpfs stands in for the DRBD device. Requires root.
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm, symlink } from 'node:fs/promises';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import test, { type ExecutionContext } from 'ava';
import { serveHandler } from '../../../../../../agent/cluster/volumes/replicated/io/kernel.ts';
import { sanitized } from '../../../../../support/c-programs.ts';

const PROGRAM = await sanitized('shoal-drbd');

async function temporaryDirectory(t: ExecutionContext): Promise<string> {
  const directory = await mkdtemp(join(tmpdir(), 'drbd-'));
  t.teardown(() => rm(directory, { recursive: true }));
  return directory;
}

test('the handler keeps asking until shoald answers', async (t) => {
  const handler = join(await temporaryDirectory(t), 'drbd-handler');
  await symlink(PROGRAM, handler);
  const exitCode = async (...args: string[]) => (await once(spawn(handler, args), 'exit'))[0];
  const waiting = exitCode('fence-peer', 'shoal-abc');
  t.is(await exitCode('before-resync-target', 'minor-100'), 0);
  t.is(await exitCode('fence-peer', 'other'), 1);
  const asked: string[] = [];
  const server = createServer((socket) =>
    serveHandler(socket, async (volumeId) => {
      if (asked.push(volumeId) === 1) throw new Error('shoald stops');
      return asked.length === 2 ? undefined : 4;
    }),
  ).listen(`${handler}.sock`);
  t.teardown(() => void server.close());
  t.is(await waiting, 4);
  t.deepEqual(asked, ['abc', 'abc', 'abc']);
  t.is(await exitCode('fence-peer', 'shoal-../x'), 1);
});

test('only the users of a volume are killed', async (t) => {
  // The PID namespace hides all other processes, and ends the remaining ones.
  const script = `set -e; cd "$1"; fs=$1/fs; mkdir fs target; mount -t tmpfs volume fs; mkdir fs/data; mkfifo ready; exec 9<>ready
    start() { "$@" >/dev/null & read -r _ <&9; }
    stay="echo >&9; exec sleep 600"
    start unshare --mount sh -c "$stay"; service=$!
    device=$(mountpoint -d fs)
    echo "idle: $("$0" users "$device" "$fs" 0)"
    start unshare --mount sh -c "mount --bind fs/data target; $stay"; container=$!
    start sh -c "exec 3>fs/data/file; $stay"; writer=$!
    [ "$("$0" users "$device" "$fs" 0)" = $container ]
    [ "$("$0" kill "$device" "$fs" 0 | xargs)" = "$container $writer" ]
    echo "killed: $("$0" users "$device" "$fs" 0)"
    wait $container || echo $?; wait $writer || echo $?; kill $service; wait $service || echo $?`;
  const args = [
    '--pid',
    '--fork',
    '--mount-proc',
    'bash',
    '-c',
    script,
    PROGRAM,
    await temporaryDirectory(t),
  ];
  const { stdout } = await promisify(execFile)('unshare', args);
  t.is(stdout, 'idle: \nkilled: \n137\n137\n143\n');
});
