// Starting a process and loading the modules takes longer than most unit test files do. A batch runs many files in one process.
import { readFileSync } from 'node:fs';
import { createRequire, registerHooks } from 'node:module';
import { join } from 'node:path';
import test from 'ava';
import { ROOT, unitTestFiles } from './files.ts';

let currentFile = '';

/** Declares the tests of every `count`-th unit test file, starting at `index`. */
export function declareBatch(index: number, count: number): void {
  const hooks = registerHooks({
    resolve: (specifier, context, next) =>
      next(specifier === 'ava' ? import.meta.url : specifier, context),
  });
  // ava requires that all tests are declared synchronously, which rules out import().
  const require = createRequire(import.meta.url);
  for (const file of selectedFiles().filter((_, i) => i % count === index)) {
    currentFile = file;
    try {
      require(join(ROOT, file));
    } catch (error) {
      serial('the file loads', () => Promise.reject(error));
    }
  }
  hooks.deregister();
}

/** Returns the files that `run.sh` selected, or else all unit test files. */
function selectedFiles(): string[] {
  const list = process.env.SHOAL_TEST_UNIT_LIST;
  return list === undefined ? unitTestFiles() : readFileSync(list, 'utf8').trim().split('\n');
}

/** Returns a variant of `declare` that starts each title with the test's file, because titles must be unique in a batch. */
const withFileName =
  (declare: typeof test.serial.skip) =>
  (title: string, implementation: () => void): void =>
    declare(`${currentFile} › ${title}`, implementation);

const serial = withFileName(test.serial);

/**
 * Replaces ava's default export in the batch's test files. Tests run one at a time, so that a slow test cannot delay
 * the timers of another.
 *
 * @public The test files import it through the resolve hook, which knip cannot follow.
 */
export default Object.assign(serial, { serial, skip: withFileName(test.serial.skip) });
