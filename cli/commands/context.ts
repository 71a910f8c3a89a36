import { oneArgument, requireArguments, UsageError } from '../command-line/arguments.ts';
import { command, type Group } from '../command-line/command.ts';
import { parseAddress } from '../engine/io/address.ts';
import { printLine, printList, warn } from '../output/io/output.ts';

// Imported lazily, so that `--help` starts quickly.
const store = () => import('../engine/io/contexts.ts');

const ls = command({
  name: 'ls',
  about: 'List the contexts. The current context is marked with *',
  examples: ['shoal context ls'],
  async run({ flags }) {
    const { listContexts } = await store();
    const { selectedContext } = await import('../engine/io/destination.ts');
    const current = selectedContext(flags);
    const contexts = listContexts().map(({ name, managers, tie }) => ({
      Name: name,
      Current: name === current,
      Addresses: managers,
      Cluster: tie?.cluster ?? '',
    }));
    const rows = contexts.map(({ Name, Current, Addresses, Cluster }) => [
      Current ? `${Name} *` : Name,
      Addresses.join(', '),
      Cluster,
    ]);
    printList(flags, contexts, { headings: ['NAME', 'ADDRESSES', 'CLUSTER'], rows });
  },
});

const create = command({
  name: 'create',
  about: "Save the addresses of a cluster's managers as a context",
  takes: 'NAME ADDRESS...',
  examples: ['shoal context create prod ssh://root@203.0.113.1 ssh://root@203.0.113.2'],
  async run({ rest }) {
    const { name, addresses } = nameAndAddresses(rest);
    const { readContext, writeContext } = await store();
    if (readContext(name) !== undefined)
      throw new Error(`context "${name}" already exists: use "shoal context update"`);
    await writeContext(name, addresses);
    printLine(name);
  },
});

const update = command({
  name: 'update',
  about:
    'Replace the manager addresses of a context, or let the context connect to a different cluster',
  takes: 'CONTEXT [ADDRESS...]',
  flags: {
    'forget-cluster': {
      about:
        'Clear the cluster identity that the context has recorded, for example after you rebuild the cluster. The next command records the identity of the cluster that it reaches',
    },
  },
  examples: [
    'shoal context update prod ssh://root@203.0.113.2 ssh://root@203.0.113.3',
    'shoal context update staging --forget-cluster',
  ],
  async run({ rest, flags }) {
    const forgets = flags['forget-cluster'] === true;
    const { name, addresses } = nameAndAddresses(rest, !forgets);
    const { changeContext, requireContext, writeContext } = await store();
    const { tie } = requireContext(name);
    if (addresses.length > 0) await writeContext(name, addresses);
    await changeContext(name, ({ managers }) => ({ managers, tie: forgets ? undefined : tie }));
    printLine(name);
  },
});

const use = command({
  name: 'use',
  about:
    'Set the context that shoal commands use. The docker CLI keeps its own current context. The context "default" selects the local daemon',
  takes: 'CONTEXT',
  examples: ['shoal context use prod', 'shoal context use default'],
  async run({ rest }) {
    const name = oneArgument(rest, 'a context');
    const { useContext } = await store();
    await useContext(name);
    printLine(name);
    for (const variable of ['DOCKER_HOST', 'DOCKER_CONTEXT'])
      if (process.env[variable]) warn(`${variable} is set, and overrides the current context`);
  },
});

const rm = command({
  name: 'rm',
  about: 'Remove contexts. Their clusters are not affected',
  takes: 'CONTEXT...',
  examples: ['shoal context rm staging'],
  async run({ rest }) {
    const { removeContext } = await store();
    for (const name of requireArguments(rest, 'a context')) {
      await removeContext(name);
      printLine(name);
    }
  },
});

function nameAndAddresses([name, ...addresses]: readonly string[], needsAddress = true) {
  if (name === undefined || (needsAddress && addresses.length === 0))
    throw new UsageError('this command requires a name and at least one address');
  for (const address of addresses) parseAddress(address);
  return { name, addresses };
}

export const context: Group = {
  name: 'context',
  about:
    'Manage contexts, which are saved connections to clusters that the docker CLI can also use',
  commands: [ls, create, update, use, rm],
};
