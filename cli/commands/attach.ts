import { oneArgument } from '../command-line/arguments.ts';
import { command } from '../command-line/command.ts';
import { exitWith } from '../output/io/output.ts';
import { findProjectTarget } from '../project/io/find-task.ts';
import { TASK_FLAGS } from '../project/project-flags.ts';
import { attachStreams } from '../terminal/io/terminal.ts';

type Container = Readonly<{
  Config: Readonly<{ Tty: boolean; OpenStdin: boolean }>;
  State: Readonly<{ Running: boolean; ExitCode: number }>;
}>;

export const attach = command({
  name: 'attach',
  about: 'Attach local standard input, output and error to a task on any node',
  takes: 'SERVICE[.N]',
  flags: {
    'no-stdin': { about: 'Do not attach standard input' },
    'detach-keys': {
      value: 'KEYS',
      about: 'Key sequence for detaching from the task (default: ctrl-p,ctrl-q)',
    },
    ...TASK_FLAGS,
  },
  examples: ['shoal attach web.2', 'shoal attach --no-stdin web'],
  async run({ engine, flags, rest }) {
    const { id } = await findProjectTarget(engine, flags, oneArgument(rest, 'a task'));
    const path = `/containers/${id}`;
    const { Config } = await engine.get<Container>(`${path}/json`);
    const input = Config.OpenStdin && !flags['no-stdin'];
    const query = new URLSearchParams({
      stream: '1',
      stdout: '1',
      stderr: '1',
      stdin: input ? '1' : '0',
      detachKeys: flags['detach-keys'] ?? '',
    });
    const joined = await engine.join('POST', `${path}/attach?${query}`);
    let isLeaving = false;
    await attachStreams(joined, {
      input,
      tty: Config.Tty,
      resize: ({ rows, columns }) => engine.post(`${path}/resize?h=${rows}&w=${columns}`),
      // On a signal, detach instead of forwarding it. The task belongs to the service and must keep running.
      signal: async () => {
        isLeaving = true;
        joined.socket.destroy();
      },
    }).catch((error: unknown) => {
      if (!isLeaving) throw error;
    });
    const { State } = await engine.get<Container>(`${path}/json`);
    if (!State.Running) exitWith(State.ExitCode);
  },
});
