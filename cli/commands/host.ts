import { command } from '../command-line/command.ts';
import type { Engine } from '../engine/io/engine.ts';

/**
 * `node setup` and `local` are shell scripts that the `deploy/shoal` wrapper runs itself. These entries provide their help.
 */
export const setup = command({
  name: 'setup',
  about: 'Install the dependencies and the shoald service on this host',
  examples: ['sudo shoal node setup'],
  run: ({ engine }) => rejectMisplacedCommand('node setup', engine),
});

export const local = command({
  name: 'local',
  about: 'Run a test cluster with several hosts on this machine',
  takes: 'up|down|status|help ...',
  examples: ['sudo shoal local up --hosts 3', 'sudo shoal local status', 'sudo shoal local down'],
  run: ({ engine }) => rejectMisplacedCommand('local', engine),
});

async function rejectMisplacedCommand(name: string, engine: Engine): Promise<void> {
  if (engine.isRemote)
    throw new Error(
      `"shoal ${name}" cannot use the remote address ${engine.url}: run it on the host`,
    );
  throw new Error(`"${name}" must come first: run "shoal ${name}"`);
}
