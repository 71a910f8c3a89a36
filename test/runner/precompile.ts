// Usage: NODE_COMPILE_CACHE=DIRECTORY node precompile.ts LIST...
// Puts the test files in the lists, and all modules that they import, into Node's compile cache. A test process that finds
// every module there does not load the type stripper, which takes longer than many test files.
import { readFileSync } from 'node:fs';
import { pathToFileURL } from 'node:url';
import './resolve-sources.ts';
import { PROGRAMS } from './split.ts';

/** A smaller run starts few of the programs, so compiling all of them would cost more than it saves. */
const MIN_FILES_FOR_PROGRAMS = 50;

const files = process.argv.slice(2).flatMap((list) => readFileSync(list, 'utf8').split('\n'));
if (files.length >= MIN_FILES_FOR_PROGRAMS) files.push(...PROGRAMS);
const imports = files.filter(Boolean).map((file) => `import '${pathToFileURL(file)}';`);
// Node compiles all modules before it finds that this export is missing, and then runs none of them.
const source = [...imports, "import { missing } from 'node:os';"].join('\n');
// A file that does not compile is reported when its tests run.
await Promise.allSettled([import(`data:text/javascript,${encodeURIComponent(source)}`)]);
