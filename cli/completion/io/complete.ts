import type { Entry, Flags } from '../../command-line/command.ts';
import { GLOBAL_FLAGS } from '../../command-line/command.ts';
import { inOwnSyntax, splitCommandLine } from '../../command-line/io/command-line.ts';
import {
  commandsBelow,
  type NamedCommand,
  namedCommands,
  nextWords,
} from '../../command-line/lookup.ts';
import { summaryOf } from '../../command-line/overview.ts';
import { type Expected, expectedAt, isPlainName } from '../placeholders.ts';
import type { NameQuery } from './object-names.ts';

type Candidate = readonly [word: string, about?: string];

/** Maximum time for a completion that needs the cluster. The shell accepts no input meanwhile. */
const TIMEOUT_MS = 3_000;

/** Stands for the word that is being completed. No argument can contain this character. */
const PENDING = '\0';

/** Implements `shoal __complete WORD...`, which the completion scripts run. It prints nothing after a failure. */
export async function runCompletion(
  args: readonly string[],
  entries: readonly Entry[],
): Promise<void> {
  const readNames = async (query: NameQuery) => {
    const { objectNames } = await import('./object-names.ts');
    // A connection attempt cannot be cancelled, so the process exits.
    const timeout = AbortSignal.timeout(TIMEOUT_MS);
    timeout.addEventListener('abort', () => process.exit());
    return objectNames(query);
  };
  const text = await completionText(args, entries, readNames).catch(() => '');
  process.stdout.write(text, () => process.exit());
}

/** Returns the completions of the last of `args`, in the format that `scripts.ts` describes. */
export async function completionText(
  args: readonly string[],
  entries: readonly Entry[],
  readNames: (query: NameQuery) => Promise<readonly string[]>,
): Promise<string> {
  const current = args.at(-1) ?? '';
  const commands = namedCommands(entries);
  const { path, command, isHelp, nameIndexes, tokens } = splitCommandLine(
    ownWords(args.slice(0, -1), commands),
    commands,
  );
  const flags: Flags = { ...command?.flags, ...GLOBAL_FLAGS };
  const options = tokens.filter((token) => token.kind === 'option');
  const rest = tokens.flatMap((token) =>
    token.kind === 'positional' && !nameIndexes.includes(token.index) ? [token.value] : [],
  );
  const count = rest.length;
  const listed = (candidates: readonly Candidate[]) =>
    [
      'words',
      ...candidates.filter(([word]) => word.startsWith(current)).map((one) => one.join('\t')),
      '',
    ].join('\n');
  const values = async (expected: Expected, before = '', others: readonly Candidate[] = []) => {
    if (expected.kind === 'files') return 'files\n';
    if (expected.kind === 'words')
      return listed([...others, ...expected.words.map((word) => [before + word] as const)]);
    const names = await readNames({
      kind: expected.kind,
      prefix: current.slice(before.length),
      flags: Object.fromEntries(
        // The last flag can still lack its value.
        options
          .filter(({ name, value }) => value !== undefined || flags[name]?.value === undefined)
          .map(({ name, value }) => [name, flags[name]?.many ? [value] : (value ?? true)]),
      ),
      ...(expected.kind === 'release' && { rest }),
      usesProject: 'stack' in flags && 'compose-file' in flags,
    });
    return listed(
      [...new Set(names)]
        .filter(isPlainName)
        .sort()
        .map((name) => [before + name + expected.suffix]),
    );
  };

  // The remaining words belong to another program.
  if (
    count > (command?.passesAfter ?? count) ||
    tokens.some(({ kind }) => kind === 'option-terminator')
  )
    return listed([]);
  const last = tokens.at(-1);
  const awaited =
    last?.kind === 'option' && last.value === undefined ? flags[last.name]?.value : undefined;
  if (awaited !== undefined) return values(expectedAt(awaited, 0));
  const [before, name = ''] = /^--([^=]+)=/.exec(current) ?? [];
  if (before !== undefined) return values(expectedAt(flags[name]?.value ?? '', 0), before);
  if (current.startsWith('-'))
    return listed(
      Object.entries(flags).map(([flag, { about }]) => [`--${flag}`, summaryOf(about)]),
    );

  const described =
    path === ''
      ? entries
      : commandsBelow(path, commands).map((one) => ({ ...one.command, name: one.path }));
  const words = (count > 0 ? [] : nextWords(path, commands)).map((word): Candidate => {
    const about = described.find((one) => one.name === word)?.about;
    return about === undefined ? [word] : [word, summaryOf(about)];
  });
  if (command === undefined || isHelp) return listed(words);
  return values(expectedAt(command.takes ?? '', count), '', words);
}

/** Translates Compose's flags. A flag at the end that needs a value gets a placeholder for the translation. */
function ownWords(typed: readonly string[], commands: readonly NamedCommand[]): readonly string[] {
  if (!['-f', '--file', '-p', '--project-name'].includes(typed.at(-1) ?? ''))
    return inOwnSyntax(typed, commands);
  const words = inOwnSyntax([...typed, PENDING], commands);
  return words.filter((word) => word !== PENDING).map((word) => word.replace(`=${PENDING}`, ''));
}
