/**
 * Usage: build.ts DIRECTORY
 * Builds the JavaScript that runs, both in a checkout and in the package. Run it with the daemons' Node flags
 * (`node_flags` in common.sh), because V8 rejects a code cache that was created with other flags.
 */
import { fileURLToPath } from 'node:url';
import { bundlePrograms } from './bundle/bundle.ts';
import { stripSources } from './strip.ts';

const [, , directory] = process.argv;
if (directory === undefined) throw new Error('usage: build.ts DIRECTORY');
// The browser loads the dashboard's modules individually.
stripSources(['shared', 'web'], directory);
const root = fileURLToPath(new URL('..', import.meta.url));
for (const program of ['agent/main.ts', 'cli/main.ts'])
  await bundlePrograms(root, program, directory);
