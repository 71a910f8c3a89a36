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
// The CLI and the dashboard load their modules individually.
stripSources(['cli', 'shared', 'web'], directory);
await bundlePrograms(fileURLToPath(new URL('..', import.meta.url)), 'agent/main.ts', directory);
