import { type Command, type Flags, GLOBAL_FLAGS } from '../../cli/command-line/command.ts';
import { COMMANDS } from '../../cli/commands/all.ts';
import { code, fromTemplate, plainText, table } from './page.ts';

/** Where to read more about the commands that are shell scripts, whose flags the CLI does not declare. */
const SCRIPTS: Readonly<Record<string, string>> = {
  'shoal node setup':
    'This command runs [`deploy/setup.sh --host`](../../deploy/setup.sh). See [Shoal under systemd](../guides/install.md#shoal-under-systemd).',
  'shoal local':
    'This command runs [`deploy/local-cluster`](../../deploy/local-cluster). `shoal local help` lists its subcommands and flags.',
};

/** Renders the reference of the `shoal` command from the declarations that also produce its help. */
export function renderCli(): string {
  const sections = COMMANDS.flatMap((entry) => {
    const path = `shoal ${entry.name}`;
    if (!('commands' in entry))
      return [
        ...commandSection('##', path, entry),
        ...(entry.subcommands ?? []).flatMap((each) =>
          commandSection('###', `${path} ${each.name}`, each),
        ),
      ];
    return [
      `## ${path}\n${sentence(entry.about)}`,
      index(path, entry.commands),
      ...entry.commands.flatMap((each) => commandSection('###', `${path} ${each.name}`, each)),
    ];
  });
  return fromTemplate('cli.md.in', {
    index: index('shoal', COMMANDS),
    'global-flags': flagTable(GLOBAL_FLAGS),
    commands: sections.join('\n\n'),
  });
}

function index(parent: string, entries: readonly Pick<Command, 'name' | 'about'>[]): string {
  return table(
    ['Command', 'Description'],
    entries.map(({ name, about }) => {
      const path = `${parent} ${name}`;
      return [`[${code(path)}](#${path.replaceAll(' ', '-')})`, plainText(about)];
    }),
  );
}

/** Returns the paragraphs that describe one command. */
function commandSection(heading: string, path: string, command: Command): string[] {
  const { about, takes, flags = {}, examples } = command;
  const hasFlags = Object.keys(flags).length > 0;
  const usage = [path, hasFlags && '[flags]', takes].filter(Boolean).join(' ');
  return [
    `${heading} ${path}\n${sentence(about)}`,
    `Usage: ${code(usage)}`,
    SCRIPTS[path] ?? '',
    hasFlags ? flagTable(flags) : '',
    examples.length > 0 ? ['```sh', ...examples, '```'].join('\n') : '',
  ].filter((paragraph) => paragraph !== '');
}

function flagTable(flags: Flags): string {
  return table(
    ['Flag', 'Description'],
    Object.entries(flags).map(([name, { short, value, many, about }]) => [
      code([short && `-${short},`, `--${name}`, value].filter(Boolean).join(' ')),
      plainText(many ? `${about} (repeatable)` : about),
    ]),
  );
}

function sentence(text: string): string {
  return plainText(text.endsWith('.') ? text : `${text}.`);
}
