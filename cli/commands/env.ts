import type { StackSourceJson } from '../../shared/docker/api/release.ts';
import { dotenvLine } from '../../shared/project/compose/dotenv.ts';
import { type Deployed, readDeployed } from '../../shared/project/edit/deployed.ts';
import { sourceWith } from '../../shared/project/edit/source.ts';
import {
  reportValues,
  type ValueReport,
  type ValueState,
} from '../../shared/project/edit/value-changes.ts';
import {
  type StoredVariable,
  storedVariables,
  variableRows,
} from '../../shared/project/edit/variables.ts';
import { readValues, type StoredValues } from '../../shared/project/values/stored.ts';
import { printable } from '../../shared/text/text.ts';
import { UsageError } from '../command-line/arguments.ts';
import { command } from '../command-line/command.ts';
import { inform, printHint, printLine, printList, warn } from '../output/io/output.ts';
import { writePrivateFile } from '../output/io/private-file.ts';
import { argumentStack } from '../project/io/project.ts';
import { PROJECT_FLAGS } from '../project/project-flags.ts';
import { applyValues } from './env-apply.ts';
import { importValues, setValues, unsetValues } from './env-change.ts';
import { rotateVariable } from './env-rotate.ts';

export const env = command({
  name: 'env',
  about:
    'List the variables of a stack, or write them to an env file. The list has the stored values and the variables of the running version, with the services that get each one, and shows which changes are pending',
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
  subcommands: [setValues, unsetValues, importValues, applyValues, rotateVariable],
  async run({ engine, flags, rest }) {
    const { output, stored } = flags;
    if (output === '-' || output === '')
      throw new UsageError('--output needs the path of a file: to print the values, use --values');
    const stack = await argumentStack(engine, flags, rest);
    const [values, deployed] = await Promise.all([
      readValues(engine, stack),
      readDeployed(engine, stack),
    ]);
    const { source, origin } = deployedSource(deployed, values.Revision !== 0);
    const content = stored === undefined ? undefined : storedContent(source, values, stored);
    const all = allVariables(source, origin, values);
    if (output === undefined) {
      const report = deployed.release?.Source && reportValues(deployed, source, values);
      const rows = [...withStates(all, values, report), ...otherValues(values, report)];
      const selected = rows.filter(
        ({ name, file }) => stored === undefined || [file, name].includes(stored),
      );
      list(flags, selected, flags.values === true);
      if (selected.some(({ state }) => state === 'pending'))
        printHint(`To release the pending changes, run "shoal env apply --stack ${stack}".`);
      return;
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

type Row = StoredVariable &
  Readonly<{
    origin: string;
    isStored?: boolean;
    usedBy?: readonly string[] | undefined;
    state?: ValueState | undefined;
  }>;

/** Returns the deployed and the stored variables. A name is listed twice if the two values differ. */
function allVariables(source: StackSourceJson, origin: string, values: StoredValues): Row[] {
  const deployed = storedVariables(source);
  const stored = Object.entries(values.Variables)
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .map(([name, value]) => ({
      name,
      value,
      isOfProject: true,
      isStored: true,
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

/** Adds the services and the states. A deployed value stays in the list only if no stored one replaces it. */
function withStates(
  rows: readonly Row[],
  values: StoredValues,
  report: ValueReport | undefined,
): Row[] {
  if (report === undefined) return [...rows];
  const { usersOf, states } = report;
  const isStored = (name: string) => Object.hasOwn(values.Variables, name);
  const shown = rows.filter(
    ({ name, ...row }) => row.isStored || !states.has(name) || states.get(name) === 'overridden',
  );
  const removed = [...states.keys()]
    .filter((name) => !isStored(name) && !Object.hasOwn(values.Files, name))
    .map(
      (name): Row => ({ name, value: '', isOfProject: false, isStored: true, origin: 'removed' }),
    );
  return [...shown, ...removed].map((row) => ({
    ...row,
    usedBy: usersOf(row.name),
    state: row.isStored
      ? states.get(row.name)
      : usersOf(row.name).length > 0
        ? 'applied'
        : 'unused',
  }));
}

/** Returns the stored files and logins, whose content is never listed. */
function otherValues({ Files, Logins }: StoredValues, report: ValueReport | undefined): Row[] {
  const rows = (names: object, origin: string) =>
    Object.keys(names)
      .sort()
      .map((name) => ({ name, value: '', isOfProject: false, origin }));
  return [
    ...rows(Files, 'stored file').map((row) => ({
      ...row,
      usedBy: report?.usersOf(row.name),
      state: report?.states.get(row.name),
    })),
    ...rows(Logins, 'stored login').map((row) => ({ ...row, usedBy: ['images'] })),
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
  const objects = variables.map(({ name, value, origin, usedBy = [], state = '' }) => ({
    Name: name,
    Source: origin,
    UsedBy: usedBy.join(', '),
    State: state,
    ...(withValues && { Value: value }),
  }));
  printList(flags, objects, {
    headings: ['NAME', 'SOURCE', 'USED BY', 'STATE', ...(withValues ? ['VALUE'] : [])],
    rows: objects.map((one) => Object.values(one).map(printable)),
  });
}

/** `origin` names what has supplied the variables that no stored file defines. A stack with stored values needs no release. */
function deployedSource(
  { stack, release }: Deployed,
  hasValues: boolean,
): Readonly<{ source: StackSourceJson; origin: string }> {
  const none = { source: sourceWith(''), origin: '' };
  if (release === undefined && hasValues) return none;
  if (release === undefined)
    throw new Error(
      `stack ${stack} has no release that you are allowed to read: see "shoal stack ls"`,
    );
  const {
    Number: number,
    State,
    Source,
    SourceWithheld,
    VariablesFiles = ['an env file'],
  } = release;
  if (Source === undefined && hasValues) {
    const reason = SourceWithheld
      ? `you are not allowed to read the variables of release ${number}`
      : `the cluster does not have the Compose files of release ${number}`;
    warn(`${reason}, so only the stored values are included`);
    return none;
  }
  if (SourceWithheld)
    throw new Error(
      `you are not allowed to read the variables of stack ${stack}: that requires the permission to change all of its services and to use all of its secrets. Ask an admin`,
    );
  if (Source === undefined)
    throw new Error(
      `release ${number} of stack ${stack} has no stored variables: deploy the project again from a directory that has them`,
    );
  if (State !== 'deployed')
    inform(`these variables are from release ${number}, whose state is "${State}"`);
  const origins = release.Commit ? VariablesFiles : [...VariablesFiles, 'the shell'];
  return { source: Source, origin: origins.join(' or ') || 'last deployment' };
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
