import test from 'ava';
import { affectedTests } from './affected.ts';

const SOURCES: Readonly<Record<string, string>> = {
  'shared/a.ts': `import { b } from './b.ts';\nimport type {\n  T,\n} from './types.ts';`,
  'shared/b.ts': `export * from './a.ts';\nconst lazy = () => import('./lazy.ts');`,
  'shared/start.ts': `new Worker(new URL('worker.ts', import.meta.url));`,
  'shared/worker.ts': `import './deleted.ts';`,
  'shared/page.ts': `const directory = new URL('../web/', import.meta.url);`,
  'test/support/run.ts': `import { spawn } from 'node:child_process';`,
  'test/a.test.ts': `import { a } from '../shared/a.ts';`,
  'test/worker.test.ts': `import { start } from '../shared/start.ts';`,
  'test/page.test.ts': `import { page } from '../shared/page.ts';`,
  'test/program.test.ts': `import { run } from './support/run.ts';`,
  'test/manual.test.ts': `const text = readFileSync('docs/tutorial.md');`,
};
const TESTS = Object.keys(SOURCES).filter((file) => file.endsWith('.test.ts'));
/** The tests that can depend on files that they do not import. */
const OPAQUE = ['page', 'program', 'manual'];

for (const [change, changed, expected] of [
  ['no change', [], []],
  ['a change to a test', ['test/a.test.ts'], ['a']],
  ['a change to an indirect import', ['shared/b.ts'], ['a', ...OPAQUE]],
  ['a change to a lazy import', ['shared/lazy.ts'], ['a', ...OPAQUE]],
  ['a change to a type', ['shared/types.ts'], OPAQUE],
  ["the deletion of a worker's import", ['shared/deleted.ts'], ['worker', ...OPAQUE]],
  ['a change to a C program', ['agent/tool.c'], OPAQUE],
  ['a change to a document', ['docs/tutorial.md'], ['manual']],
  ['a change to the npm packages', ['package-lock.json'], ['a', 'worker', ...OPAQUE]],
  ["a change to ava's settings", ['test/e2e/ava.config.js'], ['a', 'worker', ...OPAQUE]],
] as const) {
  test(`the tests selected by ${change}`, (t) => {
    t.deepEqual(
      affectedTests(TESTS, changed, (file) => SOURCES[file]),
      expected.map((name) => `test/${name}.test.ts`),
    );
  });
}
