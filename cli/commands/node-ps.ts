import type { NodeJson, ServiceJson, TaskJson } from '../../shared/docker/api/swarm.ts';
import { isEnded } from '../../shared/model/replica/task.ts';
import { command, STALE } from '../command-line/command.ts';
import { printList } from '../output/io/output.ts';
import { taskRows } from '../output/rows.ts';
import { nodesOfTasks } from '../task/io/task-nodes.ts';

export const nodePs = command({
  name: 'ps',
  about: 'List the tasks of all nodes, or of the given nodes',
  takes: '[NODE...]',
  flags: { all: { short: 'a', about: 'Also show the tasks that have ended' }, ...STALE },
  examples: ['shoal node ps', 'shoal node ps h2 --all'],
  async run({ engine, flags, rest }) {
    const node: string[] = [];
    for (const name of rest)
      node.push((await engine.get<NodeJson>(`/nodes/${encodeURIComponent(name)}`)).ID);
    const [all, services] = await Promise.all([
      engine.get<TaskJson[]>('/tasks', node.length > 0 ? { node } : undefined),
      engine.get<ServiceJson[]>('/services'),
    ]);
    const tasks = flags.all ? all : all.filter(({ Status }) => !isEnded(Status.State));
    const nodes = await nodesOfTasks(engine, tasks);
    printList(flags, tasks, taskRows(tasks, nodes, services, Date.now()));
  },
});
