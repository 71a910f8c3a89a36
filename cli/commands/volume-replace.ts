import { oneArgument, UsageError } from '../command-line/arguments.ts';
import { command } from '../command-line/command.ts';

const replacing = () => import('../volume/io/replace.ts');

export const empty = command({
  name: 'empty',
  about:
    'Stop the tasks of a volume, set its content aside, and start them with an empty one. Nothing is deleted',
  takes: 'VOLUME',
  flags: {
    node: { value: 'NODE', about: 'Node of the volume, if replicas have a copy on each node' },
  },
  waits: true,
  examples: ['shoal volume empty shop_cache'],
  async run({ engine, flags, rest }) {
    const Volume = oneArgument(rest, 'a volume');
    const { replaceContent } = await replacing();
    await replaceContent(engine, [{ Volume, Node: flags.node }], () => 'is empty');
  },
});

export const revert = command({
  name: 'revert',
  about:
    'Return volumes to the content that "backup restore --replace" or "volume empty" has set aside, or cancel that command',
  takes: 'VOLUME...',
  flags: {
    node: { value: 'NODE', about: 'Node of the volume, if replicas have a copy on each node' },
  },
  waits: true,
  examples: ['shoal volume revert shop_pgdata shop_uploads'],
  async run({ engine, flags, rest }) {
    if (rest.length === 0) throw new UsageError('this command requires at least one volume');
    await (await replacing()).revertContent(engine, rest, flags.node);
  },
});
