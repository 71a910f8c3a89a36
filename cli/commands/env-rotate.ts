import { variableProblem } from '../../shared/project/values/names.ts';
import { oneArgument, UsageError } from '../command-line/arguments.ts';
import { command } from '../command-line/command.ts';
import { interruptible } from '../follow/io/interruptible.ts';
import { requireStack } from '../project/io/project.ts';
import { rotateValue } from '../stack/passwords/rotate.ts';
import { APPLY_FLAGS, applyOptions } from './env-apply.ts';

export const rotateVariable = command({
  name: 'rotate',
  about:
    'Replace a variable with a new random value, and release the running version with it. If the variable is the password of PostgreSQL, MariaDB or MySQL, the database gets the new password first',
  takes: 'NAME',
  flags: APPLY_FLAGS,
  waits: true,
  examples: ['shoal env rotate DB_PASSWORD'],
  async run({ engine, flags, rest }) {
    const name = oneArgument(rest, 'the name of a variable');
    const problem = variableProblem(name);
    if (problem) throw new UsageError(problem);
    const options = applyOptions(flags);
    const stack = await requireStack(engine, flags);
    await interruptible(engine, (signal) =>
      rotateValue(engine, stack, name, { ...options, signal }),
    );
  },
});
