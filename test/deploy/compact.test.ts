// Checks that compaction removes only comments and trailing spaces from the code that the daemons load.
import { globSync, readFileSync } from 'node:fs';
import { stripTypeScriptTypes } from 'node:module';
import { fileURLToPath } from 'node:url';
import { transformSync } from '@swc/core';
import test from 'ava';
import { compact } from '../../deploy/compact.ts';

const ROOT = fileURLToPath(new URL('../..', import.meta.url));

test('compact() removes comments and trailing spaces, and keeps the position of all other code', (t) => {
  const source = `/** What it is.
 * And \`more.
 */
const one = 1;   
  // why
  const two = 'a // b'; // kept
/* whole */
const three = /\\/\\*x/;`;
  const compacted = `


const one = 1;

  const two = 'a // b'; // kept

const three = /\\/\\*x/;`;
  t.is(compact(source), compacted);
});

for (const [what, source] of [
  ['a multi-line template literal', 'const text = `\n// said\n`;'],
  ['a nested template literal', 'const text = `\u0024{`\n// said\n`}`;'],
  ['a string with a line continuation', "const text = 'a\\\n// said';"],
  ['a block comment that starts after code', 'one(); /* here\n/* there */ two();'],
  ['code after a block comment', '/* why\n */ one();'],
] as const) {
  test(`compact() leaves the source unchanged: ${what}`, (t) => {
    t.is(compact(source), source);
  });
}

/** Returns the program as a compiler prints it, without comments or original formatting. */
function printed(source: string): string {
  const minify = { compress: false, mangle: false, format: { comments: false } } as const;
  const parser = { syntax: 'ecmascript', explicitResourceManagement: true } as const;
  return transformSync(source, {
    configFile: false,
    swcrc: false,
    isModule: true,
    minify: true,
    jsc: { target: 'esnext', parser, minify },
  }).code;
}

test('compact() preserves the meaning of every daemon source and cuts the total size by 10% or more', (t) => {
  let before = 0;
  let after = 0;
  for (const name of globSync('{agent,manager,shared}/**/*.ts', { cwd: ROOT })) {
    const source = stripTypeScriptTypes(readFileSync(`${ROOT}/${name}`, 'utf8'));
    const compacted = compact(source);
    t.is(printed(compacted), printed(source), name);
    before += source.length;
    after += compacted.length;
  }
  t.true(after < before * 0.9, `${before} to ${after} characters`);
});
