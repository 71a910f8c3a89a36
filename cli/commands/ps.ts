import type { ContainerJson } from '../../shared/docker/api/container.ts';
import { command } from '../command-line/command.ts';
import { printHint, printList } from '../output/io/output.ts';
import { containerRows } from '../output/rows.ts';

export const ps = command({
  name: 'ps',
  about: 'List the containers on this host. For the tasks of all nodes, use "node ps"',
  flags: { all: { short: 'a', about: 'Show all containers, including stopped ones' } },
  examples: ['shoal ps', 'shoal ps --all'],
  async run({ engine, flags }) {
    const containers = await engine.get<ContainerJson[]>(
      `/containers/json${flags.all ? '?all=1' : ''}`,
    );
    printList(flags, containers, containerRows(containers));
    printHint('These are the containers of one host. For the whole cluster, run "shoal node ps".');
  },
});
