import { DISK_USAGE_PATH, type DiskUsageJson } from '../../shared/docker/api/disk-usage.ts';
import { command } from '../command-line/command.ts';
import { diskUsageText } from '../output/disk-usage.ts';
import { printOutput, warn } from '../output/io/output.ts';

export const nodeDf = command({
  name: 'df',
  about: 'Show what uses the disk space of each node, and suggest commands that free space',
  takes: '[NODE...]',
  examples: ['shoal node df', 'shoal node df h2 --format json'],
  async run({ engine, flags, rest }) {
    const query = new URLSearchParams(rest.map((name): [string, string] => ['node', name]));
    const { Nodes, Warnings } = await engine.get<DiskUsageJson>(`${DISK_USAGE_PATH}?${query}`);
    printOutput(flags, { json: Nodes, text: diskUsageText(Nodes) });
    for (const warning of Warnings) warn(warning);
  },
});
