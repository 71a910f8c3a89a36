import { readFileSync } from 'node:fs';
import { mkdir, readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import type { AddressReport, AssignedAddress } from '../../../../shared/gen/shoal/v1/address.ts';
import { parseIp } from '../../../../shared/model/network/cidr.ts';
import { orderFor } from '../order.ts';
import { Holder, type HolderDeps, release } from './holder.ts';

export type KeeperDeps = Omit<HolderDeps, 'serverIdAt'> &
  Readonly<{ nodeId: string; directory: string }>;

const VENDORS: Readonly<Record<string, string>> = {
  hetzner: 'Hetzner',
  digitalocean: 'DigitalOcean',
};

/** Keeps one `Holder` for each floating address. Calls must not overlap. */
export class AddressKeeper {
  readonly #deps: KeeperDeps;
  readonly #holders = new Map<string, Holder>();
  /** The addresses that can have a process. Undefined until the directory has been read. */
  #known: readonly string[] | undefined;

  constructor(deps: KeeperDeps) {
    this.#deps = deps;
  }

  get reports(): AddressReport[] {
    return [...this.#holders.values()].flatMap(({ report }) => report ?? []);
  }

  async apply(assigned: readonly AssignedAddress[]): Promise<void> {
    const { directory, nodeId } = this.#deps;
    const specs = assigned.flatMap(({ spec }) => spec ?? []);
    const specOf = (address: string) => specs.find((spec) => spec.address === address);
    for (const [address, holder] of this.#holders) {
      // A restored cluster does not know the holder, so a process keeps its order until the address is resumed.
      const spec = specOf(address);
      if (spec?.provider === holder.spec.provider && !spec.suspended) continue;
      this.#holders.delete(address);
      await holder.close();
      if (spec !== undefined && !spec.suspended) await release(address, join(directory, address));
    }
    if (!this.#known?.length) await mkdir(directory, { recursive: true, mode: 0o700 });
    this.#known ??= (await readdir(directory)).filter((name) => parseIp(name) !== undefined);
    for (const address of this.#known)
      if (specOf(address) === undefined) await release(address, join(directory, address));
    this.#known = specs.map(({ address }) => address);
    if (specs.length === 0) await rm(directory, { recursive: true, force: true });
    for (const one of assigned) {
      if (one.spec === undefined || one.spec.suspended) continue;
      const [{ address }, order] = [one.spec, orderFor(nodeId, one)];
      const holder =
        this.#holders.get(address) ??
        new Holder(one.spec, order, join(directory, address), { ...this.#deps, serverIdAt });
      this.#holders.set(address, holder);
      holder.setOrder(order);
    }
  }

  confirm(): void {
    for (const holder of this.#holders.values()) holder.confirm();
  }

  /** Leaves the processes running. */
  async close(): Promise<void> {
    await Promise.all([...this.#holders.values()].map((holder) => holder.close()));
  }
}

/** Reads the firmware's tables, as cloud-init does, so that no metadata service is needed. */
function serverIdAt(provider: string): string | undefined {
  const vendor = VENDORS[provider];
  if (vendor === undefined) return '';
  try {
    const isVendor = readFileSync('/sys/class/dmi/id/sys_vendor', 'utf8').trim() === vendor;
    const id = readFileSync('/sys/class/dmi/id/product_serial', 'utf8').trim();
    return isVendor && /^\d{1,15}$/.test(id) ? id : undefined;
  } catch {
    return undefined; // The machine has no such tables.
  }
}
