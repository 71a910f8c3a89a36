import { CONTAINER_LINK_PREFIX, EGRESS_LINK_PREFIX } from '../model/names.ts';
import type { LinkState, NamespaceState, TableState } from './state.ts';
import { forwardedPorts, SLOT_MAPS } from './tables.ts';

/** A change to one nftables table, applied as one transaction. */
export type TableChange =
  | Readonly<{ kind: 'none' }>
  /** Replaces the whole table atomically. Flows keep their NAT mappings because the hooks are never absent. */
  | Readonly<{ kind: 'replace'; isInUse?: boolean }>
  | Readonly<{ kind: 'update'; remove: ElementChange[]; add: ElementChange[] }>;

export type ElementChange = Readonly<{ set: string; key: string; value: string }>;

/** A backend that was removed from a VIP or published port. Its UDP conntrack entries must be deleted. */
export type StaleFlow = Readonly<{ key: string; backend: string; isIpv6?: boolean }>;

/**
 * The changes that turn one namespace state into another, in the order in which they must be applied. Links and routes
 * are added before the nftables entries that use them, and removed after those entries.
 */
export type Changes = Readonly<{
  /** Links to create, with their desired state. Container links are created from inside the container's namespace. */
  createLinks: ReadonlyMap<string, LinkState>;
  /** Commands for `ip -batch` to run before the nftables update. Commands for `ip -6` start with `-6 `. */
  before: readonly string[];
  /** FDB commands for `bridge -batch` to run before the nftables update. */
  forwarding: readonly string[];
  table: TableChange;
  table6?: TableChange;
  cut: readonly StaleFlow[];
  /** Commands for `ip -batch` to run after the nftables update. */
  after: readonly string[];
}>;

export function isEmpty(changes: Changes): boolean {
  return (
    changes.createLinks.size === 0 &&
    changes.before.length === 0 &&
    changes.forwarding.length === 0 &&
    changes.table.kind === 'none' &&
    (changes.table6?.kind ?? 'none') === 'none' &&
    changes.after.length === 0
  );
}

/** Reports whether a link name belongs to the outer end of a container's veth pair. */
export function isContainerLink(name: string): boolean {
  return name.startsWith(EGRESS_LINK_PREFIX) || name.startsWith(CONTAINER_LINK_PREFIX);
}

/**
 * Returns the minimal changes that turn `actual` into `desired`. `vxlan` is the name of the VXLAN device. If the tables
 * have the same fingerprint and no link must be created, both states can omit the entries that they have in common.
 */
export function diff(actual: NamespaceState, desired: NamespaceState, vxlan: string): Changes {
  const links = diffLinks(actual, desired);
  // Deleting a device also deletes its addresses, routes and neighbors, so they must be added to the new device.
  const base = links.renewed.size === 0 ? actual : withoutLinks(actual, links.renewed, vxlan);
  const before = [...links.before];
  const after: string[] = [];
  const forwarding: string[] = [];

  for (const entry of desired.addresses) {
    if (base.addresses.has(entry)) continue;
    // Shoal assigns each address only once, so skip IPv6 duplicate address detection, which takes a second.
    before.push(`addr replace ${addressArgs(entry)}${entry.includes(':') ? ' nodad' : ''}`);
  }
  // Add neighbors first, because a route through an unresolved next hop would briefly drop packets.
  for (const [key, mac] of desired.neighbours) {
    if (base.neighbours.get(key) === mac) continue;
    const [device, address] = pair(key);
    before.push(`neigh replace ${address} lladdr ${mac} dev ${device} nud permanent`);
  }
  for (const [mac, address] of desired.forwarding) {
    if (base.forwarding.get(mac) === address) continue;
    forwarding.push(`fdb replace ${mac} dev ${vxlan} dst ${address} self permanent`);
  }
  for (const [key, value] of desired.routes) {
    if (base.routes.get(key) !== value) before.push(`route replace ${routeArgs(key, value)}`);
  }
  for (const rule of desired.rules) if (!base.rules.has(rule)) before.push(ruleLine('add', rule));

  for (const rule of base.rules) if (!desired.rules.has(rule)) after.push(ruleLine('del', rule));
  for (const [key, value] of base.routes) {
    if (!desired.routes.has(key)) after.push(`route del ${routeArgs(key, value)}`);
  }
  for (const key of base.neighbours.keys()) {
    if (desired.neighbours.has(key)) continue;
    const [device, address] = pair(key);
    after.push(`neigh del ${address} dev ${device}`);
  }
  const forwardingAfter: string[] = [];
  for (const [mac, address] of base.forwarding) {
    if (!desired.forwarding.has(mac)) {
      forwardingAfter.push(`fdb del ${mac} dev ${vxlan} dst ${address} self`);
    }
  }
  for (const entry of base.addresses) {
    if (!desired.addresses.has(entry)) after.push(`addr del ${addressArgs(entry)}`);
  }
  const table = diffTable(base.table, desired.table);
  const table6 = desired.table6 && diffTable(base.table6, desired.table6);
  return {
    createLinks: links.make,
    before,
    // FDB entries of departed peer hosts can be deleted before the nftables update, because the routes to those hosts
    // are already gone or are removed by the commands in `after`.
    forwarding: [...forwarding, ...forwardingAfter],
    table: table.change,
    ...(table6 && { table6: table6.change }),
    cut: [...table.cut, ...(table6?.cut ?? []).map((flow) => ({ ...flow, isIpv6: true }))],
    after: [...after, ...links.after],
  };
}

type LinkChanges = Readonly<{
  make: Map<string, LinkState>;
  renewed: Set<string>;
  before: string[];
  after: string[];
}>;

function diffLinks(actual: NamespaceState, desired: NamespaceState): LinkChanges {
  const changes: LinkChanges = { make: new Map(), renewed: new Set(), before: [], after: [] };
  for (const [name, wanted] of desired.links) {
    const found = actual.links.get(name);
    if (found === undefined || !sameDevice(found, wanted)) {
      if (found !== undefined) changes.renewed.add(name);
      changes.make.set(name, wanted);
    }
    const now: LinkState =
      found !== undefined && !changes.renewed.has(name) ? found : { ...wanted, up: false };
    const words: string[] = [];
    if (wanted.mac !== undefined && now.mac !== wanted.mac) words.push(`address ${wanted.mac}`);
    if (wanted.mtu !== undefined && now.mtu !== wanted.mtu) words.push(`mtu ${wanted.mtu}`);
    if (wanted.up && !now.up) words.push('up');
    if (words.length > 0) changes.before.push(`link set ${name} ${words.join(' ')}`);
  }
  for (const [name, found] of actual.links) {
    if (desired.links.has(name)) continue;
    // Deleting a link blocks for a kernel grace period, measured at 22 ms. A container link is therefore only set down.
    // It is deleted later together with its namespace, where many deletions share one grace period. The link is deleted
    // explicitly only if it is left behind.
    if (isContainerLink(name) && found.up) changes.after.push(`link set ${name} down`);
    else changes.after.push(`link del ${name}`);
  }
  return changes;
}

/** Returns the links in `wanted` that are missing, or that must be recreated because the device differs. */
export function missingLinks(
  actual: NamespaceState,
  wanted: ReadonlyMap<string, LinkState>,
): string[] {
  return [...wanted].flatMap(([name, link]) => {
    const found = actual.links.get(name);
    return found !== undefined && sameDevice(found, link) ? [] : [name];
  });
}

function sameDevice(a: LinkState, b: LinkState): boolean {
  return (
    a.kind === b.kind &&
    a.vxlan?.vni === b.vxlan?.vni &&
    a.vxlan?.port === b.vxlan?.port &&
    a.vxlan?.local === b.vxlan?.local
  );
}

/** Returns the state after deleting `devices`, including their addresses, routes, neighbors and FDB entries. */
export function withoutLinks(
  state: NamespaceState,
  devices: ReadonlySet<string>,
  vxlan: string,
): NamespaceState {
  const uses = (value: string) => devices.has(/\bdev (\S+)/.exec(value)?.[1] ?? '');
  const ofDevice = (key: string) => devices.has(key.slice(0, key.indexOf(' ')));
  return {
    ...state,
    links: new Map([...state.links].filter(([name]) => !devices.has(name))),
    addresses: new Set([...state.addresses].filter((key) => !ofDevice(key))),
    routes: new Map([...state.routes].filter(([, value]) => !uses(value))),
    neighbours: new Map([...state.neighbours].filter(([key]) => !ofDevice(key))),
    forwarding: devices.has(vxlan) ? new Map() : state.forwarding,
  };
}

/** Returns the change to an nftables table and the flows whose backends it removes. */
export function diffTable(
  actual: TableState | undefined,
  desired: TableState | undefined,
): { change: TableChange; cut: StaleFlow[] } {
  if (desired === undefined) return { change: { kind: 'none' }, cut: [] };
  if (actual === undefined) return { change: { kind: 'replace' }, cut: [] };
  if (actual.fingerprint !== desired.fingerprint) {
    return { change: { kind: 'replace', isInUse: true }, cut: staleFlows(actual, desired) };
  }
  const remove: ElementChange[] = [];
  const add: ElementChange[] = [];
  for (const set of new Set([...actual.sets.keys(), ...desired.sets.keys()])) {
    const before = actual.sets.get(set) ?? new Map<string, string>();
    const now = desired.sets.get(set) ?? new Map<string, string>();
    for (const [key, value] of before) {
      if (now.get(key) !== value) remove.push({ set, key, value });
    }
    for (const [key, value] of now) {
      if (before.get(key) !== value) add.push({ set, key, value });
    }
  }
  for (const name of new Set([...actual.slots.keys(), ...desired.slots.keys()])) {
    const before = actual.slots.get(name) ?? [];
    const now = desired.slots.get(name) ?? [];
    if (before === now) continue;
    const [set, key] = pair(name);
    for (let slot = 0; slot < Math.max(before.length, now.length); slot++) {
      const [from = '', to = ''] = [before[slot], now[slot]];
      if (from === to) continue;
      const slotKey = `${key} . ${slot}`;
      if (from !== '') remove.push({ set, key: slotKey, value: from });
      if (to !== '') add.push({ set, key: slotKey, value: to });
    }
  }
  const change: TableChange =
    remove.length + add.length === 0 ? { kind: 'none' } : { kind: 'update', remove, add };
  return { change, cut: staleFlows(actual, desired) };
}

/**
 * Returns the pairs of service and backend that were removed.
 *
 * A UDP port that gets its first backend is also returned, with the backend ''. Until now, the namespace itself
 * answered flows to that port. Their conntrack entries would bypass the new backend for as long as the client keeps
 * sending.
 */
function staleFlows(actual: TableState, desired: TableState): StaleFlow[] {
  const cut: StaleFlow[] = [];
  const now = backendsByKey(desired, actual);
  const before = backendsByKey(actual, desired);
  for (const [key, backends] of before) {
    for (const backend of now.get(key) ?? []) backends.delete(backend);
    if (backends.size === 0) continue;
    // A removed backend can also be in a slot that has not changed.
    for (const map of Object.values(SLOT_MAPS)) {
      for (const backend of desired.slots.get(`${map} ${key}`) ?? []) backends.delete(backend);
    }
    for (const backend of backends) cut.push({ key, backend });
  }
  const forwarded = new Map(forwardedPorts(desired));
  for (const [key, backend] of actual.sets.get('ports') ?? []) {
    // A port that is now restricted to an address keeps its backend, but its flows from the network must end.
    const isRestricted = forwarded.get(key) === backend && !desired.sets.get('ports')?.has(key);
    if (isRestricted && key.startsWith('udp . ')) cut.push({ key, backend });
  }
  for (const key of now.keys()) {
    if (!key.startsWith('udp . ') || before.has(key)) continue;
    if (!hasKey(actual, key)) cut.push({ key, backend: '' });
  }
  return cut;
}

/**
 * Returns the backends of each service in `table`. It covers all UDP ports, but only those slots that differ from the
 * ones in `other`.
 */
function backendsByKey(table: TableState, other: TableState): Map<string, Set<string>> {
  const found = new Map<string, Set<string>>();
  const add = (key: string, backends: readonly string[]) => {
    const known = found.get(key) ?? new Set<string>();
    for (const backend of backends) if (backend !== '') known.add(backend);
    found.set(key, known);
  };
  for (const [name, slots] of table.slots) {
    const others = other.slots.get(name);
    if (others === slots) continue;
    const changed = slots.filter((backend, slot) => backend !== others?.[slot]);
    add(pair(name)[1], changed);
  }
  for (const [key, backend] of forwardedPorts(table)) {
    if (key.startsWith('udp . ')) add(key, [backend]);
  }
  return found;
}

function hasKey(table: TableState, key: string): boolean {
  return table.slots.has(`${SLOT_MAPS.port} ${key}`);
}

/** Returns the arguments for `route replace` and `route del`. */
function routeArgs(key: string, value: string): string {
  const [table, destination] = pair(key);
  const route = value === 'unreachable' ? `unreachable ${destination}` : `${destination} ${value}`;
  return table === 'main' ? route : `${route} table ${table}`;
}

/** Returns an `ip rule` command. Mark 0 needs an explicit mask, or the rule would match every packet. */
function ruleLine(verb: 'add' | 'del', rule: string): string {
  const [, option = '', selector = ''] = /^(-6 )?(.*)$/.exec(rule) ?? [];
  return `${option}rule ${verb} ${selector.replace('fwmark 0 ', 'fwmark 0/0xffffffff ')}`;
}

function addressArgs(entry: string): string {
  const [device, address] = pair(entry);
  return `${address} dev ${device}`;
}

/** Splits at the first space. */
function pair(text: string): [string, string] {
  const at = text.indexOf(' ');
  return [text.slice(0, at), text.slice(at + 1)];
}
