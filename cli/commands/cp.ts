import { UsageError } from '../command-line/arguments.ts';
import { command } from '../command-line/command.ts';
import { IS_WINDOWS } from '../files/io/local-system.ts';
import { findProjectTarget } from '../project/io/find-task.ts';
import { TASK_FLAGS } from '../project/project-flags.ts';
import { parseLocation } from '../task/copy-locations.ts';
import { copyFrom, copyTarFrom, copyTarTo, copyTo } from '../task/io/copy-files.ts';

export const cp = command({
  name: 'cp',
  about: 'Copy files between the local file system and a task on any node',
  takes: 'SERVICE[.N]:PATH LOCAL | LOCAL SERVICE[.N]:PATH',
  flags: TASK_FLAGS,
  examples: [
    'shoal cp web.1:/etc/nginx .',
    'shoal cp page.html web.1:/www/',
    'shoal cp web.1:/www - > www.tar',
  ],
  async run({ engine, flags, rest }) {
    const [first, second, ...more] = rest;
    if (first === undefined || second === undefined || more.length > 0) {
      throw new UsageError(
        'this command requires exactly two arguments: a source and a destination',
      );
    }
    const from = parseLocation(first, IS_WINDOWS);
    const to = parseLocation(second, IS_WINDOWS);
    if (from.kind === 'task' && to.kind !== 'task') {
      const { id } = await findProjectTarget(engine, flags, from.task);
      if (to.kind === 'tar') await copyTarFrom(engine, id, from.path);
      else await copyFrom(engine, id, from.path, to.path);
    } else if (from.kind !== 'task' && to.kind === 'task') {
      const { id } = await findProjectTarget(engine, flags, to.task);
      if (from.kind === 'tar') await copyTarTo(engine, id, to.path);
      else await copyTo(engine, id, from.path, to.path);
    } else {
      throw new UsageError(
        'exactly one of source and destination must be a path in a task, such as SERVICE.N:/path',
      );
    }
  },
});
