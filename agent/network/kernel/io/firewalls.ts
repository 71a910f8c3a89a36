import { readFile } from 'node:fs/promises';
import { messageOf, ShoalError } from '../../../../shared/errors.ts';
import {
  allowCommands,
  type FirewallFilter,
  firewallChains,
  firewalldWarning,
  firewallWarnings,
  type IptablesFamily,
  legacyAllowCommands,
  legacyRevokeCommands,
  linksInZones,
  listCommand,
  type ManagedLinks,
  revokeCommands,
  userChains,
  zoneArguments,
} from '../firewalls.ts';
import { run } from './run.ts';
import { oneLine } from './shells.ts';

/**
 * The legacy iptables tools, each with the file that lists its tables in this namespace. nft cannot see these tables.
 */
const LEGACY: readonly Readonly<{ family: IptablesFamily; tool: string; tables: string }>[] = [
  { family: 'ip', tool: 'iptables-legacy', tables: '/proc/self/net/ip_tables_names' },
  { family: 'ip6', tool: 'ip6tables-legacy', tables: '/proc/self/net/ip6_tables_names' },
];

/** Lets Shoal's traffic through other tools' firewalls. Returns warnings about those that still block it. */
export async function allowInFirewalls(own: ManagedLinks): Promise<readonly string[]> {
  const chains = await listChains();
  const filters = await firewallFilters(chains);
  await nft(allowCommands(filters, userChains(chains), own));
  await legacy((rules, family) => legacyAllowCommands(rules, own, family));
  return [...(await allowInFirewalld(filters, own)), ...firewallWarnings(filters, own)];
}

export async function removeFromFirewalls(own: ManagedLinks): Promise<void> {
  const filters = await firewallFilters(await listChains());
  await nft(revokeCommands(filters, own));
  await legacy((rules, family) => legacyRevokeCommands(rules, own, family));
  const { zoned } = linksInZones(filters, own);
  if (zoned.length > 0) await firewallCmd(zoneArguments('remove', zoned));
}

/**
 * Adds Shoal's links to a zone in firewalld's runtime configuration. The permanent configuration is left to the
 * administrator.
 */
async function allowInFirewalld(
  filters: readonly FirewallFilter[],
  own: ManagedLinks,
): Promise<readonly string[]> {
  const { zoneless } = linksInZones(filters, own);
  if (zoneless.length === 0) return [];
  const problem = await firewallCmd(zoneArguments('add', zoneless));
  return problem === undefined ? [] : [firewalldWarning(zoneless, problem, own.of)];
}

/** Runs firewall-cmd. Returns an error message, or undefined on success. */
async function firewallCmd(args: readonly string[]): Promise<string | undefined> {
  try {
    const { status, stderr } = await run('firewall-cmd', args);
    return status === 0 ? undefined : oneLine(stderr);
  } catch (error) {
    return messageOf(error);
  }
}

export const listChains = () => output('nft', ['-j', 'list', 'chains']);

async function firewallFilters(chains: string): Promise<FirewallFilter[]> {
  const filters: FirewallFilter[] = [];
  for (const chain of firewallChains(chains)) {
    const command = listCommand(chain);
    if (command === undefined) continue;
    filters.push({ ...chain, text: await output('nft', ['-a', ...command.split(' ')]) });
  }
  return filters;
}

export async function nft(commands: readonly string[]): Promise<void> {
  if (commands.length === 0) return;
  const { status, stderr } = await run('nft', ['-f', '-'], `${commands.join('\n')}\n`);
  if (status !== 0) throw new ShoalError('internal', `nft: ${oneLine(stderr)}`);
}

async function legacy(
  decide: (rules: string, family: IptablesFamily) => string[][],
): Promise<void> {
  // Wait up to 5 s for the xtables lock.
  const wait = ['-w', '5'];
  for (const { family, tool, tables } of LEGACY) {
    const names = await readFile(tables, 'utf8').catch(() => '');
    if (!names.split('\n').includes('filter')) continue;
    for (const args of decide(await output(tool, [...wait, '-S']), family)) {
      await output(tool, [...wait, ...args]);
    }
  }
}

export async function output(command: string, args: readonly string[]): Promise<string> {
  const { status, stdout, stderr } = await run(command, args);
  if (status !== 0) {
    throw new ShoalError('internal', `${command} ${args.join(' ')}: ${oneLine(stderr)}`);
  }
  return stdout;
}
