// `setup` and `local` are shell scripts with their own argument handling.
import { execFile } from 'node:child_process';
import { mkdtemp, readdir, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import test from 'ava';
import { readCommandLine } from '../../cli/command-line/io/command-line.ts';
import { namedCommands } from '../../cli/command-line/lookup.ts';
import { COMMANDS } from '../../cli/commands/all.ts';

const SHOAL = fileURLToPath(new URL('../../deploy/shoal', import.meta.url));
const run = promisify(execFile);

test('shoal local prints help for --help in any position, and creates nothing', async (t) => {
  const state = await mkdtemp(join(tmpdir(), 'shoal-help-'));
  t.teardown(() => rm(state, { recursive: true }));
  const env = { ...process.env, SHOAL_LOCAL_STATE: state };
  for (const line of ['--help', 'help', 'up --help', 'up --hosts 1 -h', 'exec --host h1 --help']) {
    const { stdout } = await run(SHOAL, ['local', ...line.split(' ')], { env });
    t.regex(stdout, /^Usage: shoal local .*--managers.*SHOAL_LOCAL_STATE/s, line);
  }
  t.deepEqual(await readdir(state), []);
  await t.throwsAsync(run(SHOAL, ['local', 'status', '--name'], { env }), {
    message: /--name needs a value/,
  });
});

test('shoal node setup prints help for --help after other arguments', async (t) => {
  const { stdout } = await run(SHOAL, ['node', 'setup', 'now', '--help']);
  t.regex(stdout, /^Usage: shoal node setup/);
});

test('--help of every other command prints its usage instead of running it', (t) => {
  for (const { path } of namedCommands(COMMANDS)) {
    const request = readCommandLine([...path.split(' '), '--help'], COMMANDS);
    const usage = `Usage: shoal ${path}`;
    t.true(request.kind === 'print' && request.text.startsWith(usage), usage);
  }
});
