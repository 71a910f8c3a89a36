// The two lists of commands: the everyday ones of `shoal --help`, and all of them.
import type { Entry } from './command.ts';
import { namedCommands } from './lookup.ts';

type Row = readonly [term: string, about: string];

const FIRST_STEPS: readonly Row[] = [
  ['shoal cluster init root@SERVER', 'Install Shoal on a server and create a cluster'],
  ['shoal deploy', 'Deploy the Compose file in this directory'],
  ['shoal status', 'Check that everything is running'],
];

/** The commands and groups of the short help, by heading. */
export const EVERYDAY: Readonly<Record<string, readonly Row[]>> = {
  "In a project's directory": [
    ['deploy', 'Deploy or update the stack'],
    ['status', 'Show what is running and what is wrong'],
    ['logs', 'Show, follow or search the logs'],
    ['rollback', 'Return to an earlier release'],
    ['restart', 'Restart services'],
    ['scale', 'Change the number of replicas'],
    ['exec', 'Run a command in a running task'],
    ['run', 'Run a command in a one-off task'],
  ],
  'Applications and data': [
    ['stack', 'List, inspect and remove stacks'],
    ['service', 'List, inspect and change single services'],
    ['secret', 'Create and rotate secrets'],
    ['backup', 'Schedule, check and restore backups'],
  ],
  Servers: [
    ['node', 'Add, drain and remove servers'],
    ['cluster', 'Create, upgrade and configure the cluster'],
    ['dashboard', 'Open the web dashboard'],
  ],
};

export const DESCRIPTION = 'Run containers on a cluster of hosts';

export function everydayHelp(): string {
  return [
    'Usage: shoal [flags] COMMAND\n',
    `${DESCRIPTION}\n`,
    section('First steps', FIRST_STEPS),
    ...Object.entries(EVERYDAY).map(([heading, rows]) =>
      section(heading, rows, 'dashboard'.length),
    ),
    'Run "shoal help --all" for all commands and the global flags.',
    'Run "shoal COMMAND --help" for the flags and examples of a command.\n',
  ].join('\n');
}

/** Lists every command with the first sentence of its description, under the description of its group. */
export function allCommandsHelp(entries: readonly Entry[]): string {
  const rowsOf = (some: readonly Entry[]) =>
    namedCommands(some).map(({ path, command }): Row => [path, summaryOf(command.about)]);
  return [
    section('Commands', rowsOf(entries.filter((entry) => 'run' in entry))),
    ...entries
      .filter((entry) => 'commands' in entry)
      .map((group) => section(group.about, rowsOf([group]))),
  ].join('\n');
}

/** Returns the first sentence of a description. */
export function summaryOf(about: string): string {
  return about.replace(/\. .*/s, '');
}

function section(heading: string, rows: readonly Row[], minWidth = 0): string {
  const width = Math.max(minWidth, ...rows.map(([term]) => term.length));
  const lines = rows.map(([term, about]) => `  ${term.padEnd(width)}  ${about}\n`);
  return `${heading}:\n${lines.join('')}`;
}
