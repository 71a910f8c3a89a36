import { loginKey } from '../../shared/docker/login.ts';
import { withoutDefinitions } from '../../shared/project/edit/definitions.ts';
import { variableProblem } from '../../shared/project/values/names.ts';
import {
  readValues,
  type StoredValues,
  storedTextData,
} from '../../shared/project/values/stored.ts';
import { decodeText } from '../../shared/text/decode.ts';
import { printable } from '../../shared/text/text.ts';
import { UsageError } from '../command-line/arguments.ts';
import { command } from '../command-line/command.ts';
import { YES } from '../output/io/removal.ts';
import { importInputs, importLogins, storeValues } from '../project/io/import-values.ts';
import { requireStack } from '../project/io/project.ts';
import { projectFiles, projectNames } from '../project/io/selected-project.ts';
import { PROJECT_FLAGS } from '../project/project-flags.ts';
import { readValue } from '../terminal/io/prompt.ts';
import { offerApply } from './env-apply.ts';

export const setValues = command({
  name: 'set',
  about:
    'Store variables in the cluster, so that every deployment of the stack can use them. If you give a name without a value, the command prompts for the value or reads it from standard input',
  takes: 'NAME[=VALUE]...',
  flags: {
    'from-file': {
      value: 'FILE',
      about: 'Read the value from a file. A value of several lines is stored unchanged',
    },
    ...YES,
    ...PROJECT_FLAGS,
  },
  examples: ['shoal env set STRIPE_KEY', 'shoal env set SHOP_HOST=shop.example.com LOG_LEVEL=info'],
  async run({ engine, flags, rest }) {
    if (rest.length === 0) throw new UsageError('this command requires the name of a variable');
    const pairs = rest.map((word) => word.split(/=(.*)/s));
    const problem = pairs.map(([name = '']) => variableProblem(name)).find(Boolean);
    if (problem) throw new UsageError(problem);
    const file = flags['from-file'];
    // `set NAME VALUE` would otherwise store a variable whose name is the value.
    if (pairs.length > 1 && pairs.some(([, value]) => value === undefined))
      throw new UsageError('pass either one NAME, whose value is then read, or only NAME=VALUE');
    if (file !== undefined && pairs[0]?.[1] !== undefined)
      throw new UsageError('--from-file requires one NAME without a value');
    const stack = await requireStack(engine, flags);
    const stored = await readValues(engine, stack);
    if (stored.Obstacle !== undefined) throw new Error(stored.Obstacle);
    const Variables: Record<string, string> = {};
    for (const [name = '', value] of pairs)
      Variables[name] = value ?? (await readValue(`value of ${name}`, file, '--from-file'));
    await storeValues(engine, stack, stored, { Variables }, { isConfirmed: flags.yes });
    await offerApply(engine, stack, flags.yes);
  },
});

export const unsetValues = command({
  name: 'unset',
  about: 'Remove variables, files or registry logins that are stored in the cluster for the stack',
  takes: '[NAME...]',
  flags: { all: { about: 'Remove all stored values of the stack' }, ...YES, ...PROJECT_FLAGS },
  examples: ['shoal env unset STRIPE_KEY', 'shoal env unset --all --stack shop-pr-12'],
  async run({ engine, flags, rest }) {
    if ((flags.all === true) === rest.length > 0)
      throw new UsageError('this command requires either names or --all');
    const stack = await requireStack(engine, flags);
    const stored = await readValues(engine, stack);
    const known = [stored.Variables, stored.Files, stored.Logins].flatMap(Object.keys);
    if (known.length === 0) throw new Error(`stack ${stack} has no stored values`);
    const Unset = flags.all
      ? known
      : rest.map((name) => (known.includes(name) ? name : loginKey(name)));
    const missing = rest.filter((_, index) => !known.includes(Unset[index] ?? ''));
    if (missing.length > 0)
      throw new Error(
        printable(
          `stack ${stack} has no stored value ${missing.join(', ')}, so nothing was removed: its values are ${known.join(', ')}`,
        ),
      );
    const Files = copiesWithout(stored, Unset);
    await storeValues(engine, stack, stored, { Unset, Files }, { isConfirmed: flags.yes });
    if (!flags.all) await offerApply(engine, stack, flags.yes);
  },
});

/** Version 0.7.0 has also stored an imported env file as a whole. Returns the new content of each such copy that defines one of `names`. */
function copiesWithout(stored: StoredValues, names: readonly string[]): StoredValues['Files'] {
  const copies = stored.Imported.filter(
    (file) => Object.hasOwn(stored.Files, file) && !names.includes(file),
  );
  const changed = copies.flatMap((file) => {
    const text = decodeText(storedTextData(stored, file), `the stored file ${file}`);
    const rest = withoutDefinitions(text, names);
    return rest === text ? [] : [[file, Buffer.from(rest).toString('base64')]];
  });
  return Object.fromEntries(changed);
}

export const importValues = command({
  name: 'import',
  about:
    'Store the variables from env files in the cluster, or store files that the Compose files refer to. Every user with the operator role for the stack can then read what you store',
  takes: '[FILE...]',
  flags: {
    login: {
      value: 'REGISTRY',
      many: true,
      about: 'Store your credentials for this registry, from "shoal login" or "docker login"',
    },
    ...YES,
    ...PROJECT_FLAGS,
  },
  examples: ['shoal env import .env api.env secrets/tls.key', 'shoal env import --login ghcr.io'],
  async run({ engine, flags, rest }) {
    const { login: registries = [] } = flags;
    if (rest.length + registries.length === 0)
      throw new UsageError('this command requires a file, such as .env, or --login REGISTRY');
    const stack = await requireStack(engine, flags);
    if (rest.length > 0) {
      const storedValues = () => readValues(engine, stack);
      const project =
        (await projectNames(flags)) && (await projectFiles(flags, ['*'], { storedValues }));
      await importInputs(engine, stack, project, rest, { isConfirmed: flags.yes });
    }
    if (registries.length > 0) await importLogins(engine, stack, registries);
    if (rest.length > 0) await offerApply(engine, stack, flags.yes);
  },
});
