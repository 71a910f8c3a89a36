import { readFileSync } from 'node:fs';
import test from 'ava';
import { readCommandLine } from '../../../cli/command-line/io/command-line.ts';
import { lookUp, namedCommands } from '../../../cli/command-line/lookup.ts';
import { COMMANDS } from '../../../cli/commands/all.ts';

const NAMED = namedCommands(COMMANDS);
const RELEASED = readFileSync(new URL('released-commands.txt', import.meta.url), 'utf8')
  .split('\n')
  .filter((line) => /^\w/.test(line));

const read = (...args: string[]) => readCommandLine(args, COMMANDS);

test('every released command is accepted with every released flag', (t) => {
  for (const line of RELEASED) {
    const [words = [], flags = []] = [/^\w/, /^-/].map((start) =>
      line.split(' ').filter((word) => start.test(word)),
    );
    const expected = NAMED.find(({ path }) => path === words.join(' '))?.command;
    const rest = expected?.takes === undefined ? [] : ['argument'];
    const check = (args: readonly string[], values: object) => {
      const request = read(...args);
      if (request.kind !== 'run') return t.fail(line);
      t.is(request.command.about, expected?.about ?? line);
      return t.like(request, { flags: values, rest }, args.join(' '));
    };
    check([...words, '--tls', ...rest], { tls: true });
    for (const flag of flags) {
      const [, short, name = '', value] = /^(?:(-\w),)?--([^=]+)(=.*)?$/.exec(flag) ?? [];
      const values = { [name]: value === undefined ? true : value === '=' ? 'x' : ['x'] };
      for (const spelling of [`--${name}`, ...(short ? [short] : [])]) {
        const given = value === undefined ? [spelling] : [spelling, 'x'];
        check([...words, ...given, ...rest], values);
        // Before the name, a short form can belong to the flag of another command.
        if (expected?.passesAfter === undefined && spelling.startsWith('--'))
          check([...given, ...words, ...rest], values);
      }
    }
  }
});

test('every released group prints its help', (t) => {
  for (const first of new Set(RELEASED.map((line) => line.split(' ')[0] ?? '')))
    t.is(read(first, '--help').kind, 'print', first);
});

test('no command hides another one', (t) => {
  for (const { path, command } of NAMED)
    t.is<unknown, unknown>(lookUp(path.split(' '), NAMED).command, command, path);
});

test('an argument is never read as a word of the name', (t) => {
  t.like(read('backup', 'restore', 'volume', 'cluster', 'a.tar'), {
    command: { name: 'restore volume' },
    rest: ['cluster', 'a.tar'],
  });
  t.like(read('backup', 'restore', '--volume', 'cluster', 'name'), {
    command: { name: 'restore' },
    rest: ['name'],
  });
  t.throws(() => read('node ls'), { message: /^unknown command/ });
  t.throws(() => read('constructor'), { message: /^unknown command/ });
});
