/**
 * Usage: manual.ts DIRECTORY (such as /usr/share)
 * Generates man pages and bash, zsh and fish completions from the help texts of shoal and shoald.
 */
import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { FLAGS } from '../../agent/settings/usage.ts';
import { type Command, type Flags, GLOBAL_FLAGS } from '../../cli/command-line/command.ts';
import { COMMANDS } from '../../cli/commands/all.ts';
import { SHOAL_VERSION } from '../../shared/version.ts';

const [, , folder] = process.argv;
if (folder === undefined) throw new Error('usage: manual.ts DIRECTORY');

const write = (path: string, text: string) => {
  mkdirSync(dirname(join(folder, path)), { recursive: true });
  writeFileSync(join(folder, path), text);
};

/** Every command, with the words that follow `shoal` to invoke it. */
const commands: readonly { words: string; command: Command }[] = COMMANDS.flatMap((entry) =>
  'commands' in entry
    ? entry.commands.map((command) => ({ words: `${entry.name} ${command.name}`, command }))
    : [{ words: entry.name, command: entry }],
);

// ---- man pages ----

const roff = (text: string) =>
  text
    .replaceAll('\\', '\\e')
    .replaceAll('-', '\\-')
    .replace(/^([.'])/gm, '\\&$1');
const item = (head: string, about: string) => `.TP\n${head}\n${roff(about)}\n`;
const flagItems = (flags: Flags) =>
  Object.entries(flags)
    .map(([name, { short, value, about }]) => {
      const names = [...(short === undefined ? [] : [`-${short}`]), `--${name}`].map(
        (each) => `\\fB${roff(each)}\\fR`,
      );
      return item(
        `${names.join(', ')}${value === undefined ? '' : ` \\fI${roff(value)}\\fR`}`,
        about,
      );
    })
    .join('');
const page = (name: string, section: number, about: string, body: string) =>
  `.TH ${name.toUpperCase()} ${section} "" "Shoal ${SHOAL_VERSION}"\n.SH NAME\n${name} \\- ${roff(about)}\n${body}`;

write(
  'man/man1/shoal.1',
  page(
    'shoal',
    1,
    'run containers on a cluster of hosts',
    `.SH SYNOPSIS\n\\fBshoal\\fR \\fICOMMAND\\fR [\\fIFLAG\\fR]... [\\fIARGUMENT\\fR]...
.SH DESCRIPTION
The command-line client for shoald. The docker CLI also works with shoald. shoal adds commands for the features that Docker does not have.
.SH GLOBAL FLAGS
${flagItems(GLOBAL_FLAGS)}.SH COMMANDS
${commands
  .map(({ words, command }) => {
    const usage = `.SS shoal ${words}${command.takes === undefined ? '' : ` ${roff(command.takes)}`}\n`;
    const examples = command.examples.map((example) => `${roff(example)}\n`).join('.br\n');
    return `${usage}${roff(command.about)}\n${flagItems(command.flags ?? {})}.PP\n${examples}`;
  })
  .join('')}.SH SEE ALSO
.BR shoald (8)
`,
  ),
);
write(
  'man/man8/shoald.8',
  page(
    'shoald',
    8,
    'the Shoal daemon, which manages the containers on a host and its cluster membership',
    `.SH SYNOPSIS\n\\fBshoald\\fR [\\fIFLAG\\fR]...
.SH FLAGS
${FLAGS.map(([name, value, about]) => item(`\\fB\\-\\-${roff(name)}\\fR \\fI${roff(value)}\\fR`, about)).join('')}.SH FILES
.TP
.I /etc/shoal/shoald.yaml
Configuration file. Its keys are the flag names without the leading dashes, and the keys of Docker's daemon.json. If a key is unknown, shoald reports the line and does not start.
.TP
.I /var/lib/shoal
State, images and volumes.
.SH SEE ALSO
.BR shoal (1)
`,
  ),
);

// ---- completions ----

const flagNames = (flags: Flags) => Object.keys(flags).map((name) => `--${name}`);
const words = (entries: readonly { name: string }[]) => entries.map(({ name }) => name).join(' ');
const nouns = COMMANDS.flatMap((entry) => ('commands' in entry ? [entry] : []));
const globalFlags = flagNames(GLOBAL_FLAGS).join(' ');

write(
  'bash-completion/completions/shoal',
  `_shoal() {
  local word=\${COMP_WORDS[COMP_CWORD]} choices
  case "\${COMP_WORDS[1]} \${COMP_WORDS[2]}" in
${commands
  .map(({ words: path, command }) => {
    const pattern = path.includes(' ') ? `'${path}'` : `'${path} '*`;
    return `  ${pattern}) choices='${[...flagNames(command.flags ?? {}), globalFlags].join(' ')}' ;;\n`;
  })
  .join('')}  *) choices='${globalFlags}' ;;
  esac
  if [ "$COMP_CWORD" = 1 ]; then choices='${words(COMMANDS)} ${globalFlags}'; fi
  if [ "$COMP_CWORD" = 2 ]; then
    case \${COMP_WORDS[1]} in
${nouns.map(({ name, commands: verbs }) => `    ${name}) choices='${words(verbs)}' ;;\n`).join('')}    esac
  fi
  # Also complete file names, unless the word is a flag.
  mapfile -t COMPREPLY < <(compgen -W "$choices" -- "$word"; [[ $word == -* || $COMP_CWORD -lt 3 ]] || compgen -f -- "$word")
}
complete -o filenames -F _shoal shoal
`,
);

const quoted = (text: string) => `'${text.replaceAll("'", "'\\''")}'`;
const described = (entries: readonly { name: string; about: string }[]) =>
  entries.map(({ name, about }) => quoted(`${name}:${about.replaceAll(':', '\\:')}`)).join(' ');
const zshFlags = (flags: Flags) =>
  Object.entries(flags)
    .map(([name, { value, about }]) => {
      const text = about.replace(/[[\]:]/g, '\\$&');
      return quoted(
        `*--${name}${value === undefined ? '' : '='}[${text}]${value === undefined ? '' : `:${value}:_files`}`,
      );
    })
    .join(' ');
write(
  'zsh/vendor-completions/_shoal',
  `#compdef shoal
local -a entries
if (( CURRENT == 2 )); then
  entries=(${described(COMMANDS)})
  _describe command entries
  return
fi
case "$words[2] $words[3]" in
${nouns
  .map(
    ({ name, commands: verbs }) =>
      `'${name} '*) if (( CURRENT == 3 )); then entries=(${described(verbs)}); _describe command entries; return; fi ;|\n`,
  )
  .join('')}${commands
  .map(({ words: path, command }) => {
    const pattern = path.includes(' ') ? `'${path}'` : `'${path} '*`;
    return `${pattern}) _arguments ${zshFlags({ ...command.flags, ...GLOBAL_FLAGS })} '*:argument:_files' ;;\n`;
  })
  .join('')}esac
`,
);

const fishFlags = (flags: Flags, condition: string) =>
  Object.entries(flags)
    .map(([name, { short, value, about }]) => {
      const parts = [
        'complete -c shoal',
        condition,
        `-l ${name}`,
        short === undefined ? '' : `-s ${short}`,
        value === undefined ? '' : '-r',
        `-d ${quoted(about)}`,
      ];
      return `${parts.filter(Boolean).join(' ')}\n`;
    })
    .join('');
const fishEntry = (name: string, about: string, condition: string) =>
  `complete -c shoal -f -n ${quoted(condition)} -a ${name} -d ${quoted(about)}\n`;
write(
  'fish/vendor_completions.d/shoal.fish',
  [
    ...COMMANDS.map(({ name, about }) => fishEntry(name, about, '__fish_use_subcommand')),
    ...nouns.flatMap(({ name, commands: verbs }) =>
      verbs.map((verb) =>
        fishEntry(
          verb.name,
          verb.about,
          `__fish_seen_subcommand_from ${name}; and not __fish_seen_subcommand_from ${words(verbs)}`,
        ),
      ),
    ),
    fishFlags(GLOBAL_FLAGS, ''),
    ...commands.map(({ words: path, command }) => {
      const seen = path.split(' ').map((word) => `__fish_seen_subcommand_from ${word}`);
      return fishFlags(command.flags ?? {}, `-n ${quoted(seen.join('; and '))}`);
    }),
  ].join(''),
);
