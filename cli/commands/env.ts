import type { ReleaseJson, StackSourceJson } from '../../shared/docker/api/release.ts';
import { dotenvLine } from '../../shared/project/compose/dotenv.ts';
import { sourceWith } from '../../shared/project/edit/source.ts';
import {
  type StoredVariable,
  storedVariables,
  variableRows,
} from '../../shared/project/edit/variables.ts';
import { stackPath } from '../../shared/project/steps/release.ts';
import { readValues, type StoredValues } from '../../shared/project/values/stored.ts';
import { printable } from '../../shared/text/text.ts';
import { UsageError } from '../command-line/arguments.ts';
import { command } from '../command-line/command.ts';
import type { Engine } from '../engine/io/engine.ts';
import { inform, printLine, printList, warn } from '../output/io/output.ts';
import { writePrivateFile } from '../output/io/private-file.ts';
import { argumentStack } from '../project/io/project.ts';
import { PROJECT_FLAGS } from '../project/project-flags.ts';
import { releasesOf } from '../stack/history.ts';
import { importValues, setValues, unsetValues } from './env-change.ts';

export const env = command({
  name: 'env',
  about:
    'List the variables of a stack, or write them to an env file. The list has the values that are stored in the cluster for the stack, and the variables that its last deployment used',
  takes: '[STACK]',
  flags: {
    values: { about: 'Also print the values, which can be passwords' },
    output: {
      short: 'o',
      value: 'FILE',
      about: 'Write the variables that the Compose files use to a new file that only you can read',
    },
    stored: {
      value: 'FILE',
      about:
        "List or write this file that is stored with the stack, such as a service's env_file, instead of the variables of the Compose files",
    },
    force: { about: 'Replace the output file if it exists' },
    ...PROJECT_FLAGS,
  },
  examples: ['shoal env', 'shoal env --output .env', 'shoal env --stored api.env --output api.env'],
  subcommands: [setValues, unsetValues, importValues],
  async run({ engine, flags, rest }) {
    const { output, stored } = flags;
    if (output === '-' || output === '')
      throw new UsageError('--output needs the path of a file: to print the values, use --values');
    const stack = await argumentStack(engine, flags, rest);
    const values = await readValues(engine, stack);
    const { source, origin } = await newestSource(engine, stack, values.Revision !== 0);
    const content = stored === undefined ? undefined : storedContent(source, values, stored);
    const all = allVariables(source, origin, values);
    if (output === undefined) {
      const rows = [...all, ...otherValues(values)];
      const selected = rows.filter(
        ({ name, file }) => stored === undefined || [file, name].includes(stored),
      );
      return list(flags, selected, flags.values === true);
    }
    // A stored value follows the deployed one of its name, and is the one that the next deployment gets.
    const own = new Map(
      all.flatMap(({ name, value, isOfProject }) => (isOfProject ? [[name, value]] : [])),
    );
    const lines = [...own].map(([name, value]) => `${dotenvLine(name, value)}\n`);
    await writePrivateFile(output, content ?? lines.join(''), flags.force === true);
    const count = `${own.size} ${own.size === 1 ? 'variable' : 'variables'}`;
    printLine(printable(`Wrote ${stored ?? count} of stack ${stack} to ${output}`));
    if (stored === undefined) for (const note of omissions(source, values)) warn(printable(note));
  },
});

type Row = StoredVariable & Readonly<{ origin: string; usedBy?: string }>;

/** Returns the deployed and the stored variables. A name is listed twice if the two values differ. */
function allVariables(source: StackSourceJson, origin: string, values: StoredValues): Row[] {
  const deployed = storedVariables(source);
  const stored = Object.entries(values.Variables)
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .map(([name, value]) => ({
      name,
      value,
      isOfProject: true,
      origin: values.Generated.includes(name) ? 'stored (x-generate)' : 'stored',
    }));
  const isStored = ({ name, value, isOfProject }: StoredVariable) =>
    isOfProject && values.Variables[name] === value;
  return [
    ...deployed
      .filter((one) => !isStored(one))
      .map((one) => ({
        ...one,
        origin:
          one.file ?? (Object.hasOwn(values.Variables, one.name) ? 'last deployment' : origin),
      })),
    ...stored,
  ];
}

/** Returns the stored files and logins, whose content is never listed. */
function otherValues({ Files, Logins }: StoredValues): Row[] {
  const rows = (names: object, origin: string, usedBy: string) =>
    Object.keys(names)
      .sort()
      .map((name) => ({ name, value: '', isOfProject: false, origin, usedBy }));
  return [
    ...rows(Files, 'stored file', 'Compose files'),
    ...rows(Logins, 'stored login', 'images'),
  ];
}

/** Describes what a deployment needs besides the project's stored variables. */
function omissions(source: StackSourceJson, values: StoredValues): string[] {
  const ofRelease = Object.keys(source.EnvFiles).filter((name) => name !== source.VariablesFile);
  const files = [...new Set([...ofRelease, ...Object.keys(values.Files)])];
  const contents = variableRows(source)
    .filter(
      ({ name, value, isContent }) => isContent && (value ?? values.Variables[name]) === undefined,
    )
    .map(({ name }) => name);
  return [
    files.length > 0 && `the stack also has ${files.join(', ')}: to write one, add --stored FILE`,
    contents.length > 0 &&
      `the file lacks ${contents.join(', ')}, because the content of secrets and configs is not stored with a release`,
  ].filter((note) => note !== false);
}

function list(
  flags: Parameters<typeof printList>[0],
  variables: readonly Row[],
  withValues: boolean,
): void {
  const objects = variables.map(({ name, value, origin, usedBy, isOfProject }) => ({
    Name: name,
    Source: origin,
    UsedBy: usedBy ?? (isOfProject ? 'Compose files' : 'env_file'),
    ...(withValues && { Value: value }),
  }));
  printList(flags, objects, {
    headings: ['NAME', 'SOURCE', 'USED BY', ...(withValues ? ['VALUE'] : [])],
    rows: objects.map((one) => Object.values(one).map(printable)),
  });
}

/** `origin` names what has supplied the variables that no stored file defines. A stack with stored values needs no release. */
async function newestSource(
  engine: Engine,
  stack: string,
  hasValues: boolean,
): Promise<Readonly<{ source: StackSourceJson; origin: string }>> {
  const [newest] = await releasesOf(engine, stack);
  const none = { source: sourceWith(''), origin: '' };
  if (newest === undefined && hasValues) return none;
  if (newest === undefined)
    throw new Error(
      `stack ${stack} has no release that you are allowed to read: see "shoal stack ls"`,
    );
  const {
    Number: number,
    State,
    Source,
    SourceWithheld,
    VariablesFiles = ['an env file'],
  } = await engine.get<ReleaseJson>(`${stackPath(stack)}/releases/${newest.Number}?source=1`);
  if (Source === undefined && hasValues) {
    warn(
      `release ${number} has no variables that you can read, so only the stored values are included`,
    );
    return none;
  }
  if (SourceWithheld)
    throw new Error(
      `you are not allowed to read the variables of stack ${stack}: that requires the permission to change all of its services and to use all of its secrets. Ask an admin`,
    );
  if (Source === undefined)
    throw new Error(
      `release ${number} of stack ${stack} has no stored variables that you can read: deploy the project again from a directory that has them`,
    );
  if (State !== 'deployed')
    inform(`these variables are from release ${number}, whose state is "${State}"`);
  return { source: Source, origin: [...VariablesFiles, 'the shell'].join(' or ') };
}

function storedContent(
  { EnvFiles }: StackSourceJson,
  { Files }: StoredValues,
  name: string,
): string | Buffer {
  if (Object.hasOwn(Files, name)) return Buffer.from(Files[name] ?? '', 'base64');
  const text = Object.hasOwn(EnvFiles, name) ? EnvFiles[name] : undefined;
  if (text !== undefined) return text;
  const known = Object.keys({ ...EnvFiles, ...Files }).join(', ') || 'none';
  throw new Error(printable(`the stack has no stored file ${name}: its files are ${known}`));
}
