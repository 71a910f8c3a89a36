import { CommanderError, Option, Command as Parser } from 'commander';
import { SHOAL_VERSION } from '../../../shared/version.ts';
import { UsageError } from '../arguments.ts';
import {
  type Command,
  type Entry,
  type Flag,
  type FlagSyntax,
  type Flags,
  GLOBAL_FLAGS,
  type Values,
} from '../command.ts';
import { COMPOSE_GLOBAL_FLAGS } from '../compose-flags.ts';
import { commandsBelow, lookUp, type NamedCommand, namedCommands, nextWords } from '../lookup.ts';
import { allCommandsHelp, DESCRIPTION, everydayHelp } from '../overview.ts';
import { flagError, unknownCommand } from '../usage-errors.ts';
import { withLeadingFlags, withoutComposeFlags } from './compose-syntax.ts';
import { tokensOf } from './tokens.ts';

const HELP_FLAGS = { all: { short: 'a', about: 'List all commands' } } as const satisfies Flags;
const FLAGS_OF_COMMANDS = new WeakMap<readonly NamedCommand[], FlagSyntax>();

/** A parsed command line: either a command to run, or the help or version text to print. */
export type Request =
  | Readonly<{
      kind: 'run';
      command: Command;
      flags: Values<Flags & typeof GLOBAL_FLAGS>;
      rest: readonly string[];
    }>
  | Readonly<{ kind: 'print'; text: string }>;

/** Like `readCommandLine`, but imports only the entry that the first word names if that entry accepts the arguments. */
export async function loadCommandLine(
  args: readonly string[],
  loaders: Readonly<Record<string, () => Promise<Entry>>>,
  loadAll: () => Promise<readonly Entry[]>,
): Promise<Request> {
  const first = tokensOf(args, GLOBAL_FLAGS).find(
    (token) => token.kind !== 'option' || !Object.hasOwn(GLOBAL_FLAGS, token.name),
  );
  const isNamed = first?.kind === 'positional' && Object.hasOwn(loaders, first.value);
  const entry = isNamed ? await loaders[first.value]?.() : undefined;
  try {
    if (entry !== undefined) return readCommandLine(args, [entry]);
  } catch (error) {
    // The advice in a usage error can refer to other entries.
    if (!(error instanceof UsageError)) throw error;
  }
  return readCommandLine(args, await loadAll());
}

/**
 * Parses the arguments of `shoal`. Throws a UsageError that names the invalid command or flag.
 *
 * Flags can appear before and between the words of a command name, which commander does not accept for a subcommand's
 * own flags. Node's tokenizer therefore finds the command name first, and commander parses the remaining arguments.
 */
export function readCommandLine(typed: readonly string[], entries: readonly Entry[]): Request {
  const commands = namedCommands(entries);
  const args = inOwnSyntax(typed, commands);
  const { path, command, isHelp, nameIndexes, words, tokens } = splitCommandLine(args, commands);
  const title = `shoal ${path}`.trim();
  const options = tokens.filter((token) => token.kind === 'option');
  const [unknown, ...others] = tokens.filter(
    ({ kind, index }) => kind === 'positional' && !nameIndexes.includes(index),
  );
  if (command === undefined && unknown !== undefined) {
    // The word can be the value of a misspelled flag that precedes it.
    const before = options.filter(({ index }) => index < unknown.index);
    throw (
      flagError(before, 'shoal', flagsOf(commands), commands) ??
      unknownCommand(words, options, commands)
    );
  }

  const passed = [unknown, ...others][command?.passesAfter ?? args.length];
  const end = passed?.index ?? args.length;
  const flags = { ...(path === '' ? HELP_FLAGS : command?.flags), ...GLOBAL_FLAGS };
  const given = options.filter(({ index }) => index < end);
  const refusal = flagError(given, title, flags, commands);
  if (refusal !== undefined) throw refusal;
  const has = (flag: string) => given.some(({ name }) => name === flag);
  if (path === '' && !has('version'))
    return { kind: 'print', text: has('all') ? fullHelp(entries) : everydayHelp() };

  const own = args.slice(0, end).filter((_, index) => !nameIndexes.includes(index));
  const below = commandsBelow(path, commands);
  const about = entries.find(({ name }) => name === path.split(' ')[0])?.about ?? '';
  const parser = command ? commandParser(title, command, below) : groupParser(title, about, below);
  const printed = parse(withGlobalFlags(parser), isHelp ? ['--help', ...own] : own);
  if (printed !== undefined) return { kind: 'print', text: printed };
  if (command === undefined)
    throw new UsageError(
      `"${title}" requires a subcommand: ${nextWords(path, commands).join(', ')}`,
    );
  const rest = [...parser.args, ...args.slice(end)];
  const values = valuesOf(parser, flags);
  const waits = command.waitsWith !== undefined && values[command.waitsWith] === true;
  const chosen: Command = waits ? { ...command, waits, failover: 'any-time' } : command;
  return { kind: 'run', command: chosen, flags: values, rest };
}

/** Returns a command line without the flags of `docker compose`. Throws a UsageError for one that has no equivalent. */
export function inOwnSyntax(
  typed: readonly string[],
  commands: readonly NamedCommand[],
): readonly string[] {
  const args = withLeadingFlags(typed, flagsOf(commands), commands);
  const { path, command, nameIndexes } = splitCommandLine(args, commands);
  if (command?.flags?.environment === undefined) return args;
  return withoutComposeFlags(args, { path, command }, nameIndexes);
}

/** The name that a command line contains. `nameIndexes` are the positions of its words, and `words` are all positional arguments. */
type CommandName = Readonly<{
  path: string;
  command: Command | undefined;
  isHelp: boolean;
  nameIndexes: number[];
  words: string[];
}>;

/** Finds the name in a command line, and splits the line into tokens according to the flags of that command. */
export function splitCommandLine(args: readonly string[], commands: readonly NamedCommand[]) {
  const all = flagsOf(commands);
  const usual = findName(args, all, commands);
  // A flag such as `--build` takes a value only in some commands.
  const other = usual.command
    ? usual
    : findName(args, { ...all, ...valueFlagsOf(commands) }, commands);
  const name = other.command ? other : usual;
  const { command } = name;
  // The command's own flags come first, because the first declaration of a short form applies.
  const own = { ...command?.flags, ...GLOBAL_FLAGS };
  const known = command?.passesAfter === undefined ? { ...own, ...all, ...own } : own;
  return { ...name, tokens: tokensOf(args, known) };
}

function findName(
  args: readonly string[],
  flags: FlagSyntax,
  commands: readonly NamedCommand[],
): CommandName {
  const positionals = tokensOf(args, flags).filter((token) => token.kind === 'positional');
  const isHelp = positionals[0]?.value === 'help';
  const words = positionals.slice(Number(isHelp)).map(({ value }) => value);
  const { path, command, length } = lookUp(words, commands);
  const nameIndexes = positionals.slice(0, Number(isHelp) + length).map(({ index }) => index);
  return { path, command, isHelp, nameIndexes, words };
}

/** Returns the flags that take a value in at least one command without `passesAfter`. */
function valueFlagsOf(commands: readonly NamedCommand[]): FlagSyntax {
  const declared = commands.flatMap(({ command }) =>
    command.passesAfter === undefined ? Object.entries(command.flags ?? {}) : [],
  );
  return Object.fromEntries(declared.filter(([, { value }]) => value !== undefined));
}

/**
 * Returns the flags of all commands except those with `passesAfter`. They distinguish the words of a name from the
 * values of the flags that precede those words.
 */
function flagsOf(commands: readonly NamedCommand[]): FlagSyntax {
  const cached = FLAGS_OF_COMMANDS.get(commands);
  if (cached !== undefined) return cached;
  const parsed = commands.filter(({ command }) => command.passesAfter === undefined);
  const declared = parsed.map(({ command }) => command.flags);
  const flags = Object.assign({}, GLOBAL_FLAGS, ...declared, COMPOSE_GLOBAL_FLAGS, ...declared);
  FLAGS_OF_COMMANDS.set(commands, flags);
  return flags;
}

function fullHelp(entries: readonly Entry[]): string {
  const parser = newParser('shoal', DESCRIPTION).usage('[flags] COMMAND');
  parser.addHelpText('after', `\n${allCommandsHelp(entries)}\n${moreHelp('shoal')}`);
  return parse(withGlobalFlags(parser), ['--help']) ?? '';
}

function groupParser(title: string, about: string, below: readonly NamedCommand[]): Parser {
  const parser = newParser(title, about).usage('[flags] COMMAND');
  // The help of each command lists the global flags.
  parser.configureHelp({ visibleOptions: () => [] });
  // The help is the only use of these subcommands. Commander would read a space in a name as the start of an argument.
  for (const { path, command } of below)
    parser.addCommand(new Parser(path).description(command.about));
  return parser.addHelpText('after', `\n${moreHelp(title)}`);
}

/** `below` lists the commands whose names continue the name of `command`. */
function commandParser(title: string, command: Command, below: readonly NamedCommand[]): Parser {
  const { about, takes, flags = {}, examples } = command;
  const parser = newParser(title, about).usage(['[flags]', takes].filter(Boolean).join(' '));
  if (takes !== undefined) parser.argument('[args...]');
  for (const [name, flag] of Object.entries(flags))
    parser.addOption(optionOf(name, flag).helpGroup('Flags:'));
  const list = (heading: string, lines: readonly string[]) =>
    parser.addHelpText('after', ['', heading, ...lines.map((line) => `  ${line}`)].join('\n'));
  list('Examples:', examples);
  const related = below.map(({ path, command }) => `${title} ${path} ${command.takes ?? ''}`);
  return related.length > 0 ? list('See also:', related) : parser;
}

function newParser(title: string, about: string): Parser {
  return new Parser(title)
    .description(about)
    .exitOverride()
    .helpCommand(false)
    .configureHelp({ optionTerm: ({ flags }) => flags.replace(/[<>]/g, '') })
    .allowExcessArguments(false)
    .action(() => undefined);
}

function withGlobalFlags(parser: Parser): Parser {
  const { help, version, ...others } = GLOBAL_FLAGS;
  parser.optionsGroup('Global flags:');
  for (const [name, flag] of Object.entries(others)) parser.addOption(optionOf(name, flag));
  const isTaken = parser.options.some(({ short }) => short === `-${version.short}`);
  const spelling = isTaken ? '--version' : `-${version.short}, --version`;
  return parser
    .version(`shoal ${SHOAL_VERSION}`, spelling, version.about)
    .helpOption(`-${help.short}, --help`, help.about);
}

function moreHelp(title: string): string {
  return `Run "${title} COMMAND --help" for the flags and examples of a command.`;
}

function optionOf(name: string, { short, value, many, about }: Flag): Option {
  const spelling = `${short === undefined ? '' : `-${short}, `}--${name}`;
  const option = new Option(
    value === undefined ? spelling : `${spelling} <${value}>`,
    many ? `${about} (repeatable)` : about,
  );
  if (!many) return option;
  return option.argParser<string[]>((next, previous = []) => [...previous, next]);
}

/** Runs the parser. Returns the help or version text if the arguments request it. */
function parse(parser: Parser, args: readonly string[]): string | undefined {
  let printed = '';
  parser.configureOutput({
    writeOut: (text) => {
      printed += text;
    },
    writeErr: () => undefined,
  });
  try {
    parser.parse(args, { from: 'user' });
    return undefined;
  } catch (error) {
    if (!(error instanceof CommanderError)) throw error;
    if (error.exitCode === 0) return printed;
    if (error.code !== 'commander.excessArguments') throw new UsageError(error.message);
    throw new UsageError(`this command accepts no arguments, but got "${parser.args.join(' ')}"`);
  }
}

/** Returns the parsed values by flag name. Commander stores them under camel-case names, and stores `--no-x` as `x`. */
function valuesOf(parser: Parser, flags: Flags): Values<Flags & typeof GLOBAL_FLAGS> {
  const values = parser.opts();
  return Object.fromEntries(
    parser.options.flatMap((option) => {
      const name = option.long?.slice(2) ?? '';
      const value = values[option.attributeName()];
      if (!Object.hasOwn(flags, name) || value === undefined) return [];
      if (option.negate) return value === false ? [[name, true]] : [];
      // `--no-tty` also sets `tty` to false.
      return value === false ? [] : [[name, value]];
    }),
  );
}
