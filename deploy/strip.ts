/**
 * Usage: strip.ts DIRECTORY
 * Compiles the sources to JavaScript by removing types and comments, and preserves line and column numbers. A thread
 * that strips types at run time keeps the type stripper (15 MiB) in memory, and Node does not strip types under
 * node_modules. As a command, it also compiles the daemons without bundling them, which is useful for CPU profiles.
 */
import { copyFileSync, globSync, readFileSync } from 'node:fs';
import { stripTypeScriptTypes } from 'node:module';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { compact } from './compact.ts';
import { writeOutput } from './output.ts';

const root = fileURLToPath(new URL('..', import.meta.url));

/**
 * Matches the relative `.ts` paths of imports, workers and child processes. No other string in the sources has this
 * form.
 */
const SOURCE_PATH = /(['"])(\.\.?\/[^'"\n]*)\.ts\1/g;

/** The client is also built with Node 22, whose early versions cannot strip a namespace that contains only types. */
const mode = Number.parseInt(process.versions.node, 10) < 24 ? 'transform' : 'strip';

/** Compiles the top-level directories `areas` into `directory`, and copies the dashboard's assets. */
export function stripSources(areas: readonly string[], directory: string): void {
  // Declare the module type. Otherwise Node would parse each file twice to detect it.
  writeOutput(join(directory, 'package.json'), '{"type":"module"}\n');
  const patterns = areas.map((area) => `${area}/**/*.ts`);
  for (const source of globSync(patterns, { cwd: root })) {
    const text = compact(stripTypeScriptTypes(readFileSync(join(root, source), 'utf8'), { mode }));
    writeOutput(
      join(directory, source.replace(/ts$/, 'js')),
      text.replace(SOURCE_PATH, '$1$2.js$1'),
    );
  }
  for (const asset of globSync('web/*.{html,css,svg}', { cwd: root })) {
    copyFileSync(join(root, asset), join(directory, asset));
  }
}

if (import.meta.main) {
  const [, , directory] = process.argv;
  if (directory === undefined) throw new Error('usage: strip.ts DIRECTORY');
  stripSources(['agent', 'cli', 'manager', 'shared', 'web'], directory);
}
