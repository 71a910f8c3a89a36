import { UsageError } from '../command-line/arguments.ts';
import { command } from '../command-line/command.ts';
import { printLine } from '../output/io/output.ts';
import { findProjectTarget } from '../project/io/find-task.ts';
import { TASK_FLAGS } from '../project/project-flags.ts';
import { forwardPort } from '../task/io/forward-port.ts';
import { parseForward } from '../task/port-forward.ts';

export const portForward = command({
  name: 'port-forward',
  about: 'Forward local ports to a task, including ports that are not published',
  takes: 'SERVICE[.N] LOCAL:REMOTE...',
  flags: {
    address: { value: 'ADDRESS', about: 'Local address to listen on (default: 127.0.0.1)' },
    ...TASK_FLAGS,
  },
  failover: 'any-time',
  examples: ['shoal port-forward db.1 5432:5432', 'shoal port-forward web :80'],
  async run({ engine, flags, rest }) {
    const [name, ...ports] = rest;
    if (name === undefined || ports.length === 0) {
      throw new UsageError(
        'this command requires a task and at least one port mapping, for example: web 8080:80',
      );
    }
    const address = flags.address ?? '127.0.0.1';
    const find = () => findProjectTarget(engine, flags, name);
    for (const { local, remote } of ports.map(parseForward)) {
      const { at, to } = await forwardPort(engine, { address, local, remote, find });
      printLine(`${at} forwards to port ${remote} of ${to}`);
    }
  },
});
