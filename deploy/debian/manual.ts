/**
 * Usage: manual.ts DIRECTORY (such as /usr/share)
 * Writes man pages from the help texts of shoal and shoald, and the completions for bash, zsh and fish.
 */
import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { FLAGS } from '../../agent/settings/usage.ts';
import { type Flags, GLOBAL_FLAGS } from '../../cli/command-line/command.ts';
import { namedCommands } from '../../cli/command-line/lookup.ts';
import { COMMANDS } from '../../cli/commands/all.ts';
import { SCRIPTS } from '../../cli/completion/scripts.ts';
import { SHOAL_VERSION } from '../../shared/version.ts';

const [, , folder] = process.argv;
if (folder === undefined) throw new Error('usage: manual.ts DIRECTORY');

const write = (path: string, text: string) => {
  mkdirSync(dirname(join(folder, path)), { recursive: true });
  writeFileSync(join(folder, path), text);
};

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
${namedCommands(COMMANDS)
  .map(({ path, command }) => {
    const usage = `.SS shoal ${path}${command.takes === undefined ? '' : ` ${roff(command.takes)}`}\n`;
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

write('bash-completion/completions/shoal', SCRIPTS.bash);
write('zsh/vendor-completions/_shoal', SCRIPTS.zsh);
write('fish/vendor_completions.d/shoal.fish', SCRIPTS.fish);
