import { floatingAddressText } from '../../shared/dashboard/floating-address-text.ts';
import type { FloatingAddressJson } from '../../shared/docker/api/floating-addresses.ts';
import { ADDRESS_PROVIDERS } from '../../shared/model/network/floating-address.ts';
import { canonicalIp } from '../../shared/model/node/public-addresses.ts';
import { printable } from '../../shared/text/text.ts';
import { oneArgument, requireArguments } from '../command-line/arguments.ts';
import { command, type Group } from '../command-line/command.ts';
import type { Engine } from '../engine/io/engine.ts';
import { FLOATING_PATH } from '../engine/io/floating-addresses.ts';
import { follow } from '../follow/io/follow.ts';
import { repeat } from '../follow/io/repeat.ts';
import { exitWith, printLine, printOutput } from '../output/io/output.ts';
import { table } from '../terminal/table.ts';

/** Longer than a provider's program can run. */
const ASSIGN_MS = 180_000;
/** The problem of an address that the command changes is outdated until the leader has tried the new settings. */
const OLD_PROBLEM_MS = 15_000;

const add = command({
  name: 'add',
  about:
    'Keep an IP address on one node that can serve visitors, and move it when that node is lost, drained, rebooted or upgraded. Run the command again to change the settings, or to resume the address after a restore',
  takes: 'ADDRESS',
  flags: {
    provider: {
      value: 'NAME',
      about: `Provider that routes the address to a rented server: ${ADDRESS_PROVIDERS.join(', ')} (default: none, for an address on the nodes' local network)`,
    },
    secret: { value: 'SECRET', about: "Secret with the provider's API token" },
  },
  waits: true,
  examples: [
    'shoal address add 203.0.113.10',
    'shoal address add 203.0.113.10 --provider hetzner --secret hetzner-token',
  ],
  async run({ engine, flags, rest }) {
    const given = oneArgument(rest, 'an IP address');
    const Address = canonicalIp(given) ?? given;
    const before = await find(engine, Address);
    const Provider = flags.provider ?? before?.Provider ?? '';
    // The credentials of one provider must not reach another one.
    const Secret = flags.secret ?? (Provider === before?.Provider ? before.Secret : '');
    await repeat(() => engine.post(FLOATING_PATH, { Address, Provider, Secret }));
    const result = await settled(engine, Address, before?.Problem);
    if (result.State !== 'failing') {
      printOutput(flags, { json: result, text: `${printable(floatingAddressText(result))}\n` });
    } else if (before === undefined && result.Holder === undefined) {
      await engine.remove(pathOf(Address));
      throw new Error(`cannot add ${Address}: ${result.Problem}`);
    } else throw new Error(`the settings of ${Address} are stored, but ${result.Problem}`);
  },
});

const ls = command({
  name: 'ls',
  about:
    'List the floating addresses and the nodes that hold them. Exits with 1 if an address is failing or suspended',
  examples: ['shoal address ls'],
  async run({ engine, flags }) {
    const all = await engine.get<FloatingAddressJson[]>(FLOATING_PATH);
    const rows = all.map(({ Address, Provider, Holder, State, Problem }) => [
      Address,
      Provider || 'local network',
      Holder?.Hostname ?? '',
      State,
      Problem,
    ]);
    const text = table(['ADDRESS', 'PROVIDER', 'HOLDER', 'STATE', 'PROBLEM'], rows);
    printOutput(flags, { json: all, text });
    if (all.some(({ Problem }) => Problem !== '')) exitWith(1);
  },
});

const rm = command({
  name: 'rm',
  about:
    'Remove floating addresses from the nodes. Managed DNS records return to the addresses of the nodes. An address at a provider is not deleted there',
  takes: 'ADDRESS...',
  examples: ['shoal address rm 203.0.113.10'],
  async run({ engine, rest }) {
    for (const address of requireArguments(rest, 'an IP address')) {
      await engine.remove(pathOf(address));
      printLine(printable(address));
    }
  },
});

export const address: Group = {
  name: 'address',
  about: 'Manage floating IP addresses, which survive the loss of a server',
  commands: [add, ls, rm],
};

function pathOf(ip: string): string {
  return `${FLOATING_PATH}/${encodeURIComponent(ip)}`;
}

async function find(engine: Engine, ip: string): Promise<FloatingAddressJson | undefined> {
  const all = await engine.get<FloatingAddressJson[]>(FLOATING_PATH);
  return all.find(({ Address }) => Address === ip);
}

/** Waits until the address works or fails. */
function settled(engine: Engine, ip: string, oldProblem = ''): Promise<FloatingAddressJson> {
  const startMs = performance.now();
  return follow({ subject: `a node to take ${ip}`, check: 'shoal address ls' }, async () => {
    const [now, waitedMs] = [await find(engine, ip), performance.now() - startMs];
    if (now === undefined) throw new Error(`${ip} has been removed`);
    const hasFailed = now.Problem !== oldProblem || waitedMs > OLD_PROBLEM_MS;
    if (now.State === 'failing' ? hasFailed : now.Holder !== undefined) return now;
    if (waitedMs < ASSIGN_MS) return undefined;
    throw new Error(`${ip} is stored, but no node has taken it yet: see "shoal address ls"`);
  });
}
