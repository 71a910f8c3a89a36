import { readCommandLine } from '../../cli/command-line/io/command-line.ts';
import { COMMANDS } from '../../cli/commands/all.ts';
import { engineFor } from '../../cli/follow/io/engine-for.ts';

/** Runs a `shoal` command in this process against the daemon at `url`, and returns its output. Tests that use it must be serial. */
export async function runCommand(url: string, args: readonly string[], context?: string) {
  const request = readCommandLine(args, COMMANDS);
  if (request.kind === 'print') throw new Error(request.text);
  const engine = engineFor(request.command, () => ({
    addresses: [url],
    ...(context && { context }),
  }));
  const output = { stdout: '', stderr: '' };
  const names = ['stdout', 'stderr'] as const;
  for (const name of names) {
    process[name].write = (text) => {
      output[name] += text;
      return true;
    };
  }
  try {
    await request.command.run({ ...request, engine });
  } finally {
    for (const name of names) Reflect.deleteProperty(process[name], 'write');
  }
  return output;
}
