// The floating address at which the shop's visitors arrive.
import type { Host } from '../../e2e/support/cluster.ts';
import { FLOATING_PATH, floatingAddressOf, holderOf } from '../../e2e/support/floating.ts';
import type { Session } from '../compare/session.ts';

/** Adds the address, or returns undefined if the system has no floating addresses. */
export async function addAddress({ cluster, manager }: Session): Promise<string | undefined> {
  const Address = floatingAddressOf(cluster);
  const { status, text } = await cluster.api(manager, 'POST', FLOATING_PATH, { Address });
  if (status === 404) return undefined;
  if (status >= 300) throw new Error(text);
  await holderOf(cluster, manager, Address);
  return Address;
}

/** Moves the address to a host. The other hosts are unfit while their own configuration has it. */
export async function moveAddress(
  { cluster, manager }: Session,
  address: string,
  to: Host,
): Promise<void> {
  const onOthers = (verb: string) =>
    Promise.all(
      cluster.hosts
        .filter((host) => host !== to)
        .map((host) => cluster.exec(host, 'ip', 'address', verb, `${address}/31`, 'dev', 'lo')),
    );
  if ((await holderOf(cluster, manager, address)) === to) return;
  await onOthers('add');
  await holderOf(cluster, manager, address, (host) => host === to);
  await onOthers('delete');
}
