import { cidrContains, parseCidr, parseIp } from '../../../shared/model/network/cidr.ts';
import { withoutLinks } from '../kernel/diff.ts';
import type { NamespaceState } from '../kernel/state.ts';
import { ADDRESS_PORTS } from '../kernel/tables.ts';
import { EGRESS_LINK_PREFIX, VXLAN_LINK } from '../model/names.ts';

/**
 * Returns the desired state of the host's namespace while the managers' network state is still unknown. Networks and
 * published ports left by the previous shoald process are assumed to be correct and are kept. Containers without
 * networks are planned as usual.
 */
export function planBeforeFirstView(
  actual: NamespaceState,
  planned: NamespaceState,
  egressPool: string,
  unplanned: ReadonlySet<string>,
): NamespaceState {
  return mergeState(withoutEgress(actual, egressPool, unplanned), planned);
}

/**
 * Returns the state of the host's namespace without the containers that have no networks, because their setup does not
 * depend on the managers' network state. Containers in `unplanned` have both networks and a direct host link, and they
 * keep their state.
 */
function withoutEgress(
  state: NamespaceState,
  egressPool: string,
  unplanned: ReadonlySet<string>,
): NamespaceState {
  const isPlanned = (name: string) => name.startsWith(EGRESS_LINK_PREFIX) && !unplanned.has(name);
  const links = [...state.links.keys()].filter(isPlanned);
  const kept = new Set(
    [...state.routes].flatMap(([route, nextHop]) =>
      unplanned.has(nextHop.split(' ')[1] ?? '') ? [route.slice('main '.length)] : [],
    ),
  );
  const rest = withoutLinks(state, new Set(links), VXLAN_LINK);
  if (rest.table === undefined) return rest;
  const pool = parseCidr(egressPool);
  const inPool = (target: string) => {
    const [address = ''] = target.split(' . ');
    const ip = parseIp(address);
    return !kept.has(address) && pool !== undefined && ip !== undefined && cidrContains(pool, ip);
  };
  const sets = new Map(rest.table.sets);
  const keep = (name: string, wanted: (entry: [string, string]) => boolean) => {
    const entries = sets.get(name);
    if (entries !== undefined) sets.set(name, new Map([...entries].filter(wanted)));
  };
  for (const map of ['ports', ADDRESS_PORTS]) keep(map, ([, target]) => !inPool(target));
  keep('loops', ([key]) => !isPlanned(key.split(' . ')[0] ?? ''));
  return { ...rest, table: { ...rest.table, sets } };
}

/** Merges `planned` into `actual`. */
function mergeState(actual: NamespaceState, planned: NamespaceState): NamespaceState {
  const { table } = planned;
  const sets = new Map<string, ReadonlyMap<string, string>>();
  for (const part of [actual.table?.sets, table?.sets]) {
    for (const [name, entries] of part ?? []) {
      sets.set(name, new Map([...(sets.get(name) ?? []), ...entries]));
    }
  }
  // Containers without networks have no IPv6, so keep the IPv6 nftables table as it is.
  const table6 = actual.table6 ?? planned.table6;
  const whole = table !== undefined && actual.table?.fingerprint === table.fingerprint;
  return {
    links: new Map([...actual.links, ...planned.links]),
    addresses: new Set([...actual.addresses, ...planned.addresses]),
    routes: new Map([...actual.routes, ...planned.routes]),
    neighbours: new Map([...actual.neighbours, ...planned.neighbours]),
    forwarding: new Map([...actual.forwarding, ...planned.forwarding]),
    rules: new Set([...actual.rules, ...planned.rules]),
    table: whole
      ? { ...table, sets, slots: new Map([...(actual.table?.slots ?? []), ...table.slots]) }
      : (actual.table ?? table),
    ...(table6 && { table6 }),
  };
}
