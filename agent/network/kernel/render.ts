import type { ElementChange, TableChange } from './diff.ts';
import { POLICY_SETS } from './policies.ts';
import type { LinkState, TableState } from './state.ts';
import { type TableShape, tableText } from './tables.ts';

/** Maximum number of elements per transaction. A long commit blocks other netlink users (0.1 s for 10,000 elements). */
const ELEMENTS_PER_TRANSACTION = 5_000;

/**
 * Returns the nft transactions that apply `change` to an nftables table, in order. Each must be applied atomically, and
 * the last one also stores `revision`, the version of the managers' network state. Returns an empty array if nothing
 * changes.
 */
export function tableTransactions(
  shape: TableShape,
  desired: TableState,
  change: TableChange,
  revision: number,
): string[] {
  switch (change.kind) {
    case 'none':
      return [];
    case 'replace':
      // Replace a live table in one transaction. Between separate transactions, services would have no backends.
      return change.isInUse
        ? [replacement(shape, desired, revision).join('\n')]
        : replacement(shape, desired, revision);
    case 'update': {
      const lines = [
        ...elements('delete', shape, change.remove),
        ...elements('add', shape, change.add),
        // nft deletes map elements by key, so the revision number stored in the table can be replaced without reading
        // its old value.
        ...revisionLines(shape, revision),
      ];
      return [lines.join('\n')];
    }
  }
}

function replacement(shape: TableShape, desired: TableState, revision: number): string[] {
  const slots: ElementChange[] = [];
  for (const [name, values] of desired.slots) {
    const at = name.indexOf(' ');
    const [set, key] = [name.slice(0, at), name.slice(at + 1)];
    for (const [slot, value] of values.entries()) {
      slots.push({ set, key: `${key} . ${slot}`, value });
    }
  }
  const others: ElementChange[] = [];
  for (const [set, entries] of desired.sets) {
    for (const [key, value] of entries) others.push({ set, key, value });
  }
  const gen = (key: number, value: number): ElementChange => ({
    set: 'gen',
    key: String(key),
    value: String(value),
  });
  const marks = [
    gen(0, shape.fingerprint),
    gen(1, revision % 2 ** 32),
    gen(2, Math.floor(revision / 2 ** 32)),
  ];
  if (slots.length + others.length <= ELEMENTS_PER_TRANSACTION) {
    return [
      [tableText(shape), ...elements('add', shape, [...slots, ...others, ...marks])].join('\n'),
    ];
  }
  // The nftables table is too large for one transaction, so split it in a safe order:
  // 1. The rules, together with the set elements of network policies, because the rules would otherwise accept
  // everything.
  // 2. The load-balancing map elements, before the verdict map entries that use them.
  // 3. The table's fingerprint (a hash of its definition), so that a partially written table is detected as outdated.
  const isPolicy = ({ set }: ElementChange) => POLICY_SETS.some((name) => name === set);
  const first = [tableText(shape), ...elements('add', shape, others.filter(isPolicy))].join('\n');
  const rest = others.filter((element) => !isPolicy(element));
  const chunks: string[] = [];
  for (let i = 0; i < slots.length; i += ELEMENTS_PER_TRANSACTION) {
    chunks.push(elements('add', shape, slots.slice(i, i + ELEMENTS_PER_TRANSACTION)).join('\n'));
  }
  return [first, ...chunks, elements('add', shape, [...rest, ...marks]).join('\n')];
}

/**
 * Returns the commands that store the revision of the managers' network state in the nftables map `gen`. The revision
 * is split into two elements, because a map value has 32 bits and a revision has up to 53. Deleting the old elements
 * cannot fail, because Shoal's tables always have both.
 */
function revisionLines({ family, name }: TableShape, revision: number): string[] {
  const [low, high] = [revision % 2 ** 32, Math.floor(revision / 2 ** 32)];
  return [
    `delete element ${family} ${name} gen { 1, 2 }`,
    `add element ${family} ${name} gen { 1 : ${low}, 2 : ${high} }`,
  ];
}

function elements(
  verb: 'add' | 'delete',
  { family, name }: TableShape,
  changes: readonly ElementChange[],
): string[] {
  const bySet = new Map<string, string[]>();
  for (const { set, key, value } of changes) {
    const text = value === '' || verb === 'delete' ? key : `${key} : ${value}`;
    const list = bySet.get(set);
    if (list === undefined) bySet.set(set, [text]);
    else list.push(text);
  }
  return [...bySet].map(
    ([set, list]) => `${verb} element ${family} ${name} ${set} { ${list.join(', ')} }`,
  );
}

/**
 * Returns the `ip` command that creates a network's VXLAN device. Its UDP socket stays in the namespace where the
 * command runs.
 */
export function createVxlanCommand(name: string, namespace: string, link: LinkState): string {
  const { vni = 0, port = 0, local = '' } = link.vxlan ?? {};
  const source = local === '' ? '' : ` local ${local}`;
  // The outer UDP checksum is disabled, because the sender or the receiver can be behind NAT. Linux NAT corrupts that
  // checksum if the inner packet's checksum is still offloaded, as it is on virtual links. RFC 7348 recommends a zero
  // checksum, and the inner packet has its own.
  return `link add ${name} netns ${namespace} address ${link.mac} mtu ${link.mtu} type vxlan id ${vni} dstport ${port}${source} noudpcsum nolearning`;
}

/** Returns the `ip` command that creates the link between the host and a network. Run it in the host's namespace. */
export function createGatewayCommand(
  host: Readonly<{ name: string; link: LinkState }>,
  network: Readonly<{ name: string; namespace: string; link: LinkState }>,
): string {
  return `link add ${host.name} address ${host.link.mac} mtu ${host.link.mtu} type veth peer name ${network.name} address ${network.link.mac} mtu ${network.link.mtu} netns ${network.namespace}`;
}
