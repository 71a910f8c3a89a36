/**
 * Usage: strip.ts DIRECTORY
 * Compiles the sources to JavaScript by removing types and comments, and preserves line and column numbers. The daemons
 * run from this output, both in a checkout and in the package. A thread that strips types at run time keeps the type
 * stripper (15 MiB) in memory, and Node does not strip types under node_modules.
 */
import {
  copyFileSync,
  globSync,
  mkdirSync,
  readFileSync,
  renameSync,
  writeFileSync,
} from 'node:fs';
import { stripTypeScriptTypes } from 'node:module';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { compact } from './compact.ts';

const [, , folder] = process.argv;
if (folder === undefined) throw new Error('usage: strip.ts FOLDER');
const root = fileURLToPath(new URL('..', import.meta.url));

/**
 * Matches the relative `.ts` paths of imports, workers and child processes. No other string in the sources has this
 * form.
 */
const SOURCE_PATH = /(['"])(\.\.?\/[^'"\n]*)\.ts\1/g;

function write(target: string, text: string): void {
  mkdirSync(dirname(target), { recursive: true });
  // Replace the file atomically, because other processes might be loading it.
  writeFileSync(`${target}.new`, text);
  renameSync(`${target}.new`, target);
}

// Declare the module type. Otherwise Node would parse each file twice to detect it.
write(join(folder, 'package.json'), '{"type":"module"}\n');
for (const source of globSync('{agent,cli,manager,shared,web}/**/*.ts', { cwd: root })) {
  const text = compact(stripTypeScriptTypes(readFileSync(join(root, source), 'utf8')));
  write(join(folder, source.replace(/ts$/, 'js')), text.replace(SOURCE_PATH, '$1$2.js$1'));
}
for (const asset of globSync('web/*.{html,css,svg}', { cwd: root })) {
  copyFileSync(join(root, asset), join(folder, asset));
}
