/**
 * Usage: build.ts DIRECTORY [--with-server-source]
 * Builds the JavaScript that runs, both in a checkout and in the package. Run it with the daemons' Node flags
 * (`node_flags` in common.sh), because V8 rejects a code cache that was created with other flags.
 */
import { buildDist } from './dist.ts';

const NO_DAEMON = ['--host', 'unix:///nonexistent/shoal.sock'];
/**
 * These commands change nothing, and run the code that most commands share. Compiling that code would take a fifth of a
 * command's CPU time. A cache with all functions takes longer to load than it saves.
 */
const CLI_WARM_UP = [
  [...NO_DAEMON, 'service', 'ls'],
  [...NO_DAEMON, 'status'],
  ['deploy', '--help'],
];

const [, , directory, flag] = process.argv;
if (directory === undefined) throw new Error('usage: build.ts DIRECTORY [--with-server-source]');
await buildDist(['agent/main.ts', 'cli/main.ts'], directory, {
  withServerSource: flag === '--with-server-source',
  warmUps: { 'cli/main.ts': CLI_WARM_UP },
});
