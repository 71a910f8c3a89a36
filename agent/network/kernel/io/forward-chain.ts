import { firewallChains, type IptablesFamily } from '../firewalls.ts';
import type { ForwardChain, ForwardPolicy } from '../forwarding.ts';
import { listChains, nft, output } from './firewalls.ts';
import { run } from './run.ts';

// Reads and sets the policy of the iptables FORWARD chain. Shoal uses this chain instead of its own nftables table,
// because other tools add their accept rules here, and those rules could not override a drop in another table. The
// chain is changed with nft, unless the host's iptables uses the legacy backend.

const TOOLS = { ip: 'iptables', ip6: 'ip6tables' };
const WAIT_FOR_LOCK = ['-w', '5'];

export async function readForwardChain(family: IptablesFamily): Promise<ForwardChain> {
  if (await isLegacy(family)) {
    const listing = await output(TOOLS[family], [...WAIT_FOR_LOCK, '-S', 'FORWARD']);
    return listing.includes('-P FORWARD DROP') ? 'drop' : 'accept';
  }
  return readNftablesChain(family);
}

async function readNftablesChain(family: IptablesFamily): Promise<ForwardChain> {
  const chain = firewallChains(await listChains()).find(
    (each) => each.family === family && each.table === 'filter' && each.name === 'FORWARD',
  );
  if (chain === undefined) return 'missing';
  return chain.policy === 'drop' ? 'drop' : 'accept';
}

/** Reports whether any firewall has a policy or rule that drops forwarded packets. */
export async function isForwardingRestricted(family: IptablesFamily): Promise<boolean> {
  if ((await readForwardChain(family)) === 'drop') return true;
  const chains = firewallChains(await listChains()).filter(
    (chain) => chain.hook === 'forward' && [family, 'inet'].includes(chain.family),
  );
  for (const { family: own, table, name } of chains) {
    if (/\b(drop|reject|REJECT)\b/.test(await output('nft', ['list', 'chain', own, table, name])))
      return true;
  }
  return false;
}

export async function setForwardPolicy(
  family: IptablesFamily,
  policy: ForwardPolicy,
): Promise<void> {
  if (await isLegacy(family)) {
    await output(TOOLS[family], [...WAIT_FOR_LOCK, '-P', 'FORWARD', policy.toUpperCase()]);
    return;
  }
  const isMissing = (await readNftablesChain(family)) === 'missing';
  const hook = isMissing ? 'type filter hook forward priority 0; ' : '';
  await nft([
    `add table ${family} filter`,
    `add chain ${family} filter FORWARD { ${hook}policy ${policy}; }`,
  ]);
}

async function isLegacy(family: IptablesFamily): Promise<boolean> {
  // iptables does not have to be installed.
  const version = await run(TOOLS[family], ['--version']).catch(() => undefined);
  return version?.status === 0 && !version.stdout.includes('nf_tables');
}
