import { atFile, parseDotenv } from '../../shared/project/compose/dotenv.ts';
import { readTextFile } from '../../shared/text/io/text-file.ts';
import { UsageError } from '../command-line/arguments.ts';
import { command } from '../command-line/command.ts';
import { parseTimeoutMs } from '../command-line/timeout-flag.ts';
import { exitWith, printLine, warn } from '../output/io/output.ts';
import { hasClearedEntrypoint } from '../project/io/cleared-entrypoint.ts';
import { resolveService } from '../project/io/project.ts';
import { PROJECT_FLAGS } from '../project/project-flags.ts';
import { stopOneOffTask } from '../task/io/one-off-task.ts';
import { isReplicaCommand } from '../task/io/replica-command.ts';
import { runOneOff } from '../task/io/run-one-off.ts';
import { commandOf, updateWarning, variablesOf } from '../task/one-off-request.ts';
import { requireTerminal } from '../terminal/io/terminal.ts';

export const run = command({
  name: 'run',
  about: "Run a command once in a new task with a service's image, variables, networks and volumes",
  takes: 'SERVICE [COMMAND [ARGUMENT...]]',
  passesAfter: 1,
  waits: true,
  flags: {
    env: {
      short: 'e',
      value: 'KEY=VALUE',
      many: true,
      about:
        "Set an environment variable. If you give only KEY, the value is taken from your shell's environment",
    },
    'env-from-file': { value: 'FILE', many: true, about: 'Read environment variables from a file' },
    user: { short: 'u', value: 'USER', about: 'User name or UID (format: USER[:GROUP])' },
    workdir: { short: 'w', value: 'DIRECTORY', about: 'Working directory inside the container' },
    entrypoint: { value: 'COMMAND', about: 'Replace the entrypoint. An empty value removes it' },
    'no-tty': { short: 'T', about: 'Do not allocate a pseudo-TTY, even on a terminal' },
    tty: { short: 't', about: 'Allocate a pseudo-TTY (default: on a terminal)' },
    interactive: { short: 'i', about: 'Has no effect, because standard input is always kept open' },
    rm: { about: 'Has no effect, because the task is always removed when the command exits' },
    timeout: {
      value: 'DURATION',
      about: 'Maximum time to wait for the command to start (default: 15m)',
    },
    'allow-shared-volumes': {
      about:
        'Run the command even if it starts a second server, such as a database, on volumes that a running replica writes to',
    },
    stop: {
      value: 'TASK',
      about:
        'Do not run a command, but stop the task with this ID that an earlier "shoal run" started',
    },
    ...PROJECT_FLAGS,
  },
  examples: [
    'shoal run web python manage.py createsuperuser',
    'shoal run -e RAILS_LOG_LEVEL=debug web bin/rails console',
    'shoal run db psql -h db -U postgres < seed.sql',
  ],
  async run({ engine, flags, rest }) {
    const [name, ...words] = rest;
    if (flags.stop !== undefined) {
      if (name !== undefined) throw new UsageError('--stop cannot be combined with a service');
      await stopOneOffTask(engine, flags.stop);
      return printLine(`stopped task ${flags.stop}`);
    }
    if (name === undefined)
      throw new UsageError('this command requires at least one argument: a service');
    if (flags.tty && flags['no-tty'])
      throw new UsageError('--tty cannot be combined with --no-tty');
    if (flags.tty) requireTerminal();
    const withinMs = parseTimeoutMs(flags.timeout);
    const ofFiles = await Promise.all((flags['env-from-file'] ?? []).map(variablesInFile));
    const service = await resolveService(engine, flags, name);
    const warning = updateWarning(service);
    if (warning !== undefined) warn(warning);
    const mayBeCleared = flags.entrypoint === undefined && words.length > 0;
    const isCleared = mayBeCleared && (await hasClearedEntrypoint(engine, service, flags));
    const line = commandOf(isCleared ? '' : flags.entrypoint, words);
    const isAllowed = flags['allow-shared-volumes'] === true;
    const isOfReplica = !isAllowed && (await isReplicaCommand(engine, service, line));
    const request = {
      ...line,
      query: { allowSharedVolumes: String(isAllowed), replicaCommand: String(isOfReplica) },
      Env: variablesOf([...ofFiles.flat(), ...(flags.env ?? [])], process.env),
      Dir: flags.workdir,
      User: flags.user,
      TTY: flags.tty ?? Boolean(!flags['no-tty'] && process.stdin.isTTY && process.stdout.isTTY),
      OpenStdin: true,
    };
    exitWith(await runOneOff(engine, service, request, withinMs));
  },
});

async function variablesInFile(path: string): Promise<string[]> {
  const { text } = await readTextFile(path);
  return Object.entries(atFile(path, () => parseDotenv(text, process.env))).flatMap(
    ([name, value]) => (value === undefined ? [] : `${name}=${value}`),
  );
}
