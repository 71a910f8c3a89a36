import { GIT_DEPLOY_COMMAND } from '../shared/git/protocol.ts';
import { UnknownWordError, UsageError } from './command-line/arguments.ts';
import { LOADERS } from './commands/by-name.ts';
import { errorText } from './files/io/file-error.ts';
import { printError, printText, warn } from './output/io/output.ts';
import { InterruptedError } from './terminal/interrupted-error.ts';
import { disableColors } from './terminal/io/colors.ts';

const ENDED_BY_SIGINT = 130;
const ENDED_BY_SIGPIPE = 141;

async function run(args: readonly string[]): Promise<void> {
  // The relay is not for users, so the help does not list it.
  if (args[0] === 'relay') return (await import('./engine/io/relay.ts')).runRelay(args.slice(1));
  if (args[0] === GIT_DEPLOY_COMMAND)
    return (await import('./git/io/deploy-commit.ts')).runGitDeploy(args.slice(1));
  // Imported lazily, because every remote command waits for the relay to start.
  const { loadCommandLine } = await import('./command-line/io/command-line.ts');
  const loadAll = async () => (await import('./commands/all.ts')).COMMANDS;
  if (args[0] === '__complete') {
    const { runCompletion } = await import('./completion/io/complete.ts');
    return runCompletion(args.slice(1), await loadAll());
  }
  const request = await loadCommandLine(args, LOADERS, loadAll);
  if (request.kind === 'print') {
    printText(request.text);
    return;
  }
  const { command, rest } = request;
  if (request.flags['no-color']) disableColors();
  const flags =
    request.flags.environment === undefined
      ? request.flags
      : await (await import('./project/io/enter-environment.ts')).enterEnvironment(
          command,
          request.flags,
          await loadAll(),
        );
  // Imported lazily, because `--help` needs no HTTP client.
  const { engineFor } = await import('./follow/io/engine-for.ts');
  const { destinationOf } = await import('./engine/io/destination.ts');
  const engine = engineFor(command, () => destinationOf(flags), flags.stale === true);
  await command.run({ engine, flags, rest });
  if (flags.stale === true)
    warn(
      'this is the last state that the manager has received, so tasks that it lists as running may have stopped. Without a leader, "shoal status" shows what a host observes',
    );
}

// Exit quietly when a reader such as `head` closes the pipe. Other programs are killed by SIGPIPE in that case, but
// Node ignores the signal and would print a stack trace.
process.on('uncaughtExceptionMonitor', ({ code }: NodeJS.ErrnoException) => {
  if (code === 'EPIPE') process.exit(ENDED_BY_SIGPIPE);
});

function report(error: unknown): void {
  const isUsage = error instanceof UsageError;
  printError(errorText(error));
  if (isUsage && !(error instanceof UnknownWordError))
    process.stderr.write('See "shoal --help".\n');
  process.exitCode ??= isUsage ? 2 : 1;
  // Do not wait for a connection attempt that is still in progress.
  if (error instanceof InterruptedError)
    process.stderr.write('', () => process.exit(ENDED_BY_SIGINT));
}

// A bundle cannot use top-level await. Without it, Node exits with 0 if a command waits for an event that cannot occur.
const reportUnfinished = (): void => report(new Error('the command stopped before it finished'));
process.once('beforeExit', reportUnfinished);
void run(process.argv.slice(2))
  .catch(report)
  .finally(() => process.off('beforeExit', reportUnfinished));
