import type { RunMount, RunStep } from '../plan-types.ts';
import { withShell } from './configure.ts';
import { fileName, type Heredoc, heredocText, heredocWord } from './heredocs.ts';
import type { InstructionOf } from './instructions.ts';
import { type StageState, workingDirOf } from './stage-state.ts';

/** Directory in the container where a heredoc script with a shebang is mounted. */
const SCRIPTS = '/dev/pipes';
/** Matches arguments that configure the builder and are not passed to commands. */
const NOT_FOR_COMMANDS = /^BUILDKIT_SBOM_SCAN_/;

/** Returns the step for a RUN instruction and the text of its history entry. */
export function runStep(
  state: StageState,
  instruction: InstructionOf<'run'>,
  mounts: readonly RunMount[],
  proxies: readonly (readonly [string, string])[],
): { work: RunStep; createdBy: string } {
  const { command, scripts } = withHeredocs(instruction);
  const args = withShell(state, command);
  const variables = [...state.variables].filter(([name]) => !NOT_FOR_COMMANDS.test(name));
  const work: RunStep = {
    kind: 'run',
    args,
    env: variables.map(([name, value]) => `${name}=${value}`),
    uncountedEnv: proxies
      .filter(([name]) => !state.variables.has(name))
      .map(([name, value]) => `${name}=${value}`),
    workingDir: workingDirOf(state),
    user: state.config.User ?? '',
    // `--network=default` means the network that the whole build uses.
    network: instruction.network === 'default' ? '' : instruction.network,
    isPrivileged: instruction.isPrivileged,
    mounts,
    scripts,
  };
  return { work, createdBy: `RUN ${[...argsText(state), ...args].join(' ')} # buildkit` };
}

/** Formats the build arguments for an image history entry, as in `|2 A=1 B=2`. */
function argsText({ args, variables }: StageState): string[] {
  const pairs = [...args].map(([name, value]) => `${name}=${variables.get(name) ?? value}`);
  return pairs.length === 0 ? [] : [`|${pairs.length}`, ...pairs];
}

function withHeredocs({ command, heredocs }: InstructionOf<'run'>): {
  command: InstructionOf<'run'>['command'];
  scripts: RunStep['scripts'];
} {
  const [first] = heredocs;
  if (command.kind === 'words' || first === undefined) return { command, scripts: [] };
  // If the RUN line contains more than a heredoc marker such as `<<EOF`, pass the heredoc to the shell unchanged.
  if (heredocWord(command.text) === undefined) {
    return {
      command: { kind: 'shell', text: command.text + heredocs.map(asWritten).join('') },
      scripts: [],
    };
  }
  const content = heredocText(first);
  if (!content.startsWith('#!')) return { command: { kind: 'shell', text: content }, scripts: [] };
  const path = `${SCRIPTS}/${fileName(first)}`;
  return { command: { kind: 'shell', text: path }, scripts: [{ path, content }] };
}

const asWritten = ({ content, name }: Heredoc) => `\n${content}${name}`;
