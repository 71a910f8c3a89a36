// Checks that the help and the messages suggest only commands that exist, under their current names.
import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import test from 'ava';
import { GUESSES } from '../../../cli/command-line/guesses.ts';
import { lookUp, namedCommands } from '../../../cli/command-line/lookup.ts';
import { EVERYDAY } from '../../../cli/command-line/overview.ts';
import { COMMANDS } from '../../../cli/commands/all.ts';

const ROOT = join(import.meta.dirname, '../../..');
const NAMED = namedCommands(COMMANDS);

/** Reports whether `line` is the name of a group, or starts with the name of a command. */
function isCurrent(line: string): boolean {
  const { path, command } = lookUp(line.split(' '), NAMED);
  return command === undefined ? line === path : `${line} `.startsWith(`${path} `);
}

test('the short help and the advice for wrong guesses name existing commands', (t) => {
  const everyday = Object.values(EVERYDAY).flatMap((rows) => rows.map(([name]) => name));
  const advised = Object.values(GUESSES).filter((advice) => /^\w[^"]*$/.test(advice));
  t.deepEqual(
    [...everyday, ...advised].filter((line) => !isCurrent(line)),
    [],
  );
});

test('no command hides the advice for a wrong guess', (t) => {
  const guesses = Object.keys(GUESSES).filter((guess) => !guess.includes('--'));
  t.deepEqual(guesses.filter(isCurrent), []);
});

test('messages quote commands by their current names', (t) => {
  const files = globSync('{agent,cli,manager,shared,web}/**/*.ts', { cwd: ROOT });
  const outdated = files.flatMap((file) =>
    [
      ...readFileSync(join(ROOT, file), 'utf8').matchAll(
        /(?<="shoal )[a-z][a-z-]*( [a-z][a-z-]*)*/g,
      ),
    ]
      .filter(([line]) => !/^(help|relay)\b/.test(line) && !isCurrent(line))
      .map(([line]) => `${file}: ${line}`),
  );
  t.deepEqual(outdated, []);
});
