import { existsSync } from 'node:fs';
import { mkdir, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { ShoalError } from '../../../../shared/errors.ts';
import type { IptablesFamily } from '../firewalls.ts';
import { type ForwardingSettings, forwardingSteps } from '../forwarding.ts';
import { readForwardChain, setForwardPolicy } from './forward-chain.ts';

const SYSCTLS = {
  ip: '/proc/sys/net/ipv4/ip_forward',
  ip6: '/proc/sys/net/ipv6/conf/all/forwarding',
};
const IPV6_LINKS = '/proc/sys/net/ipv6/conf';

/** Enables IP forwarding for containers without making the host a router. See `forwardingSteps`. */
export class HostForwarding {
  readonly #settings: ForwardingSettings;
  readonly #runDir: string;

  /** `runDir` must be emptied by a reboot, which also resets forwarding. */
  constructor(settings: ForwardingSettings, runDir: string) {
    this.#settings = settings;
    this.#runDir = runDir;
  }

  /** Enables IPv4 forwarding, and restores the policy of either family after a firewall reload. */
  async prepare(): Promise<void> {
    await this.#reconcile('ip');
    if (existsSync(this.#marker('ip6'))) await this.#reconcile('ip6');
  }

  /**
   * Enables IPv6 forwarding. Returns true if that set the FORWARD chain's policy to drop, in which case the caller must
   * add the rules that accept its own traffic.
   */
  async enableIpv6(): Promise<boolean> {
    if (!existsSync(SYSCTLS.ip6)) {
      throw new ShoalError('failed-precondition', 'IPv6 is not available on this host');
    }
    return !(await isForwarding('ip6')) && this.#reconcile('ip6');
  }

  async #reconcile(family: IptablesFamily): Promise<boolean> {
    const marker = this.#marker(family);
    const steps = forwardingSteps(this.#settings, {
      isForwarding: await isForwarding(family),
      ownChain: existsSync(marker) ? await readForwardChain(family) : undefined,
    });
    if (steps.policy === 'drop') {
      await mkdir(this.#runDir, { recursive: true });
      await writeFile(marker, '');
    }
    if (steps.policy !== undefined) await setForwardPolicy(family, steps.policy);
    if (steps.policy === 'accept') await rm(marker, { force: true });
    if (steps.enable) {
      if (family === 'ip6') await keepRouterAdvertisements();
      await writeFile(SYSCTLS[family], '1');
    }
    return steps.policy === 'drop';
  }

  /**
   * Returns the path of a marker file that exists if Shoal has set the FORWARD chain's policy to drop since the host
   * booted.
   */
  #marker(family: IptablesFamily): string {
    return join(this.#runDir, `forward-drop-${family}`);
  }
}

export async function isForwarding(family: IptablesFamily): Promise<boolean> {
  return existsSync(SYSCTLS[family]) && (await readFile(SYSCTLS[family], 'utf8')).trim() !== '0';
}

/** With forwarding enabled, a host ignores router advertisements unless accept_ra is 2, and would lose its default route. */
async function keepRouterAdvertisements(): Promise<void> {
  for (const link of await readdir(IPV6_LINKS)) {
    const path = `${IPV6_LINKS}/${link}/accept_ra`;
    try {
      if ((await readFile(path, 'utf8')).trim() === '1') await writeFile(path, '2');
    } catch (error) {
      // The link may have been deleted since the listing.
      if (existsSync(path)) throw error;
    }
  }
}
