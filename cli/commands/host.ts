import { command } from '../command-line/command.ts';

/**
 * `setup` and `local` are shell scripts that the `deploy/shoal` wrapper runs itself. These entries provide their help.
 */
export const setup = command({
  name: 'setup',
  about: 'Install what this host needs, and shoald as a service',
  examples: ['sudo shoal setup'],
  run: () => startedElsewhere('setup'),
});

export const local = command({
  name: 'local',
  about: 'Run several hosts on this machine, to try a cluster',
  takes: 'up|down|status|help ...',
  examples: ['sudo shoal local up --hosts 3', 'sudo shoal local status', 'sudo shoal local down'],
  run: () => startedElsewhere('local'),
});

async function startedElsewhere(name: string): Promise<void> {
  throw new Error(`"${name}" must be the first word: shoal ${name}`);
}
