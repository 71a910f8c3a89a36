import { parseArgs } from 'node:util';
import { CommanderError, Option, Command as Parser } from 'commander';
import { SHOAL_VERSION } from '../../../shared/version.ts';
import { UsageError } from '../arguments.ts';
import {
  type Command,
  type Entry,
  type Flag,
  type Flags,
  GLOBAL_FLAGS,
  type Values,
} from '../command.ts';
import { flagError, unknownCommand } from '../usage-errors.ts';

const DESCRIPTION = 'Run containers on a cluster of hosts';

/** A parsed command line: either a command to run, or the help or version text to print. */
export type Request =
  | Readonly<{
      kind: 'run';
      command: Command;
      flags: Values<Flags & typeof GLOBAL_FLAGS>;
      rest: readonly string[];
    }>
  | Readonly<{ kind: 'print'; text: string }>;

/**
 * Parses the arguments of `shoal`. Throws a UsageError that names the invalid command or flag.
 *
 * Flags can appear before and between the words of a command name, which commander does not accept for a subcommand's
 * own flags. Node's tokenizer therefore finds the command name first, and commander parses the remaining arguments.
 */
export function readCommandLine(args: readonly string[], entries: readonly Entry[]): Request {
  const all = flagsOf(entries);
  const [word] = tokensOf(args, all).filter((token) => token.kind === 'positional');
  const named = entries.find(({ name }) => name === word?.value);
  if (named === undefined || !('run' in named) || named.passesAfter === undefined) {
    return parseOwnArguments(args, entries, all);
  }
  const flags = { ...named.flags, ...GLOBAL_FLAGS };
  const positionals = tokensOf(args, flags).filter(({ kind }) => kind === 'positional');
  const end = positionals[1 + named.passesAfter]?.index ?? args.length;
  const request = parseOwnArguments(args.slice(0, end), entries, flags);
  if (request.kind === 'print') return request;
  return { ...request, rest: [...request.rest, ...args.slice(end)] };
}

/**
 * Parses the arguments that are not passed through to another program. `known` lists the flags that are used to
 * distinguish command names from flag values.
 */
function parseOwnArguments(
  args: readonly string[],
  entries: readonly Entry[],
  known: Flags,
): Request {
  const tokens = tokensOf(args, known);
  const given = tokens.filter((token) => token.kind === 'option');
  const positionals = tokens.filter((token) => token.kind === 'positional');
  const help = positionals[0]?.value === 'help' ? positionals.shift() : undefined;
  const [first, second] = positionals;
  const entry = entries.find(({ name }) => name === first?.value);
  const group = entry !== undefined && 'commands' in entry ? entry : undefined;
  const command =
    entry === undefined || 'run' in entry
      ? entry
      : entry.commands.find(({ name }) => name === second?.value);
  if (command === undefined && (group === undefined ? first : second) !== undefined) {
    throw (
      flagError(given, 'shoal', flagsOf(entries), entries) ??
      unknownCommand(entries, first?.value ?? '', second?.value)
    );
  }

  const path = ['shoal', entry?.name, group && command?.name].filter(Boolean).join(' ');
  const flags = { ...command?.flags, ...GLOBAL_FLAGS };
  const refusal = flagError(given, path, flags, entries);
  if (refusal !== undefined) throw refusal;
  const taken = [help, first, group && second].map((word) => word?.index);
  const others = args.filter((_, index) => !taken.includes(index));
  if (help !== undefined || first === undefined) others.unshift('--help');

  const parser = parserOf(path, command ?? group ?? { about: DESCRIPTION, commands: entries });
  const printed = parse(parser, others);
  if (printed !== undefined) return { kind: 'print', text: printed };
  if (command !== undefined) {
    return { kind: 'run', command, flags: valuesOf(parser, flags), rest: parser.args };
  }
  const verbs = group?.commands.map(({ name }) => name).join(', ');
  throw new UsageError(`"${path}" requires a subcommand: ${verbs}`);
}

/** Splits the arguments into flags and positional arguments. `known` determines which flags take a value. */
function tokensOf(args: readonly string[], known: Flags) {
  const options = Object.fromEntries(
    Object.entries(known).map(([name, { short, value }]) => [
      name,
      {
        type: value === undefined ? ('boolean' as const) : ('string' as const),
        ...(short === undefined ? {} : { short }),
      },
    ]),
  );
  const config = { args: [...args], options, allowPositionals: true, strict: false, tokens: true };
  return parseArgs(config as typeof config & { tokens: true }).tokens;
}

/**
 * Returns the flags of all commands except those with `passesAfter`, which are tokenized separately. All declarations
 * of a flag name must agree on its short form and on whether it takes a value.
 */
function flagsOf(entries: readonly Entry[]): Flags {
  const commands = entries
    .flatMap((entry) => ('commands' in entry ? entry.commands : [entry]))
    .filter(({ passesAfter }) => passesAfter === undefined);
  return Object.assign({}, ...commands.map(({ flags }) => flags), GLOBAL_FLAGS);
}

type HelpSubject = Readonly<{ about: string; commands: readonly Entry[] }> | Command;

function parserOf(path: string, shown: HelpSubject): Parser {
  const parser = new Parser(path)
    .description(shown.about)
    .exitOverride()
    .helpCommand(false)
    .configureHelp({ optionTerm: ({ flags }) => flags.replace(/[<>]/g, '') })
    .allowExcessArguments(false)
    .action(() => undefined);
  if ('commands' in shown) {
    parser.usage('[flags] COMMAND');
    for (const { name, about } of shown.commands)
      parser.command(name).description(about).usage(' ');
    parser.addHelpText(
      'after',
      `\nRun "${path} COMMAND --help" for the flags and examples of a command.`,
    );
  } else {
    parser.usage(['[flags]', shown.takes].filter(Boolean).join(' '));
    if (shown.takes !== undefined) parser.argument('[args...]');
    for (const [name, flag] of Object.entries(shown.flags ?? {})) {
      parser.addOption(optionOf(name, flag).helpGroup('Flags:'));
    }
    const examples = shown.examples.map((line) => `  ${line}\n`).join('');
    parser.addHelpText('after', `\nExamples:\n${examples.trimEnd()}`);
  }
  const { help, version, ...others } = GLOBAL_FLAGS;
  parser.optionsGroup('Global flags:');
  for (const [name, flag] of Object.entries(others)) parser.addOption(optionOf(name, flag));
  return parser
    .version(`shoal ${SHOAL_VERSION}`, `-${version.short}, --version`, version.about)
    .helpOption(`-${help.short}, --help`, help.about);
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
      return [[name, value]];
    }),
  );
}
