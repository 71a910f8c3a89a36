import type { NetworkJson } from '../../shared/docker/api/engine.ts';
import { oneArgument, requireArguments } from '../command-line/arguments.ts';
import { command, type Group, STALE } from '../command-line/command.ts';
import { networkDetails } from '../output/details.ts';
import { printLine, printList, printOutput } from '../output/io/output.ts';
import { networkRows } from '../output/rows.ts';

const ls = command({
  name: 'ls',
  about: 'List networks',
  flags: STALE,
  examples: ['shoal network ls'],
  async run({ engine, flags }) {
    const networks = await engine.get<NetworkJson[]>('/networks');
    printList(flags, networks, networkRows(networks));
  },
});

const create = command({
  name: 'create',
  about: 'Create an attachable overlay network',
  takes: 'NAME',
  examples: ['shoal network create backend'],
  async run({ engine, rest }) {
    const { Id } = await engine.post<{ Id: string }>('/networks/create', {
      Name: oneArgument(rest, 'a name'),
      Driver: 'overlay',
      CheckDuplicate: true,
      Attachable: true,
    });
    printLine(Id);
  },
});

const inspect = command({
  name: 'inspect',
  about: 'Show the subnets, options and labels of a network',
  takes: 'NAME',
  flags: STALE,
  examples: ['shoal network inspect backend'],
  async run({ engine, flags, rest }) {
    const name = oneArgument(rest, 'a network');
    const json = await engine.get<NetworkJson>(`/networks/${encodeURIComponent(name)}`);
    printOutput(flags, { json, text: networkDetails(json) });
  },
});

const rm = command({
  name: 'rm',
  about: 'Remove one or more networks',
  takes: 'NAME...',
  examples: ['shoal network rm backend'],
  async run({ engine, rest }) {
    for (const name of requireArguments(rest, 'a network')) {
      await engine.remove(`/networks/${encodeURIComponent(name)}`);
      printLine(name);
    }
  },
});

export const network: Group = {
  name: 'network',
  about: 'Manage networks',
  commands: [ls, create, inspect, rm],
};
