import type { InfoJson } from '../../shared/docker/api/engine.ts';
import { command } from '../command-line/command.ts';
import { printHint, printLine, printOutput } from '../output/io/output.ts';

export const info = command({
  name: 'info',
  about:
    'Show information about this host and its cluster membership. For the whole cluster, use "status"',
  examples: ['shoal info', 'shoal info --format json'],
  async run({ engine, flags }) {
    const found = await engine.get<InfoJson>('/info');
    if (flags.format === 'json') {
      printOutput(flags, { json: found, text: '' });
      return;
    }
    const { Swarm: swarm } = found;
    printLine(
      `Host: ${found.Name}\nVersion: ${found.ServerVersion}\nContainers: ${found.Containers}\nImages: ${found.Images}\nCluster: ${swarm.LocalNodeState}`,
    );
    if (swarm.LocalNodeState !== 'active') return;
    printLine(
      `Node: ${swarm.NodeID}\nAddress: ${swarm.NodeAddr}\nManager: ${swarm.ControlAvailable}`,
    );
    if (swarm.ControlAvailable) printLine(`Nodes: ${swarm.Nodes}\nManagers: ${swarm.Managers}`);
    printHint('This describes one host. For the whole cluster, run "shoal status".');
  },
});
