import { parseArgs } from 'node:util';
import test from 'ava';
import { flagErrorText } from '../../../agent/settings/flag-error.ts';

const OPTIONS = { socket: { type: 'string', short: 's' }, help: { type: 'boolean' } } as const;
const CASES: readonly (readonly [string[], string])[] = [
  [['--socet', 'x'], 'unknown flag --socet: did you mean --socket?'],
  [['--colour'], 'unknown flag --colour'],
  [['-x'], 'unknown flag -x'],
  [['--socket'], '--socket needs a value: --socket=VALUE'],
  [['-s'], '--socket needs a value: --socket=VALUE'],
  [['--socket', '--help'], '--socket needs a value: --socket=VALUE'],
  [['--help=yes'], '--help takes no value'],
  [['start'], "unexpected argument 'start': shoald accepts only flags"],
];
for (const [args, text] of CASES) {
  test(`${args.join(' ')} gives a one-line error`, (t) => {
    const error = t.throws(() => parseArgs({ args, options: OPTIONS }));
    t.is(flagErrorText(error, Object.keys(OPTIONS)), text);
  });
}

test('flagErrorText() ignores errors that are not about flags', (t) => {
  t.is(flagErrorText(new Error('disk full'), []), undefined);
});
