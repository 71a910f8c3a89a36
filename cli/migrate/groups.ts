/**
 * An item to group, such as a service or container. `shares` has the names of the resources that it uses and of the
 * other items that it depends on.
 */
export type Sharing = Readonly<{ name: string; shares: readonly string[] }>;

/**
 * Groups the items that share something, directly or transitively. Within a group, an item comes before the items that
 * depend on it where possible. Otherwise the input order is kept.
 */
export function groupsOf<T extends Sharing>(all: readonly T[]): T[][] {
  const groups: { members: T[]; keys: Set<string> }[] = [];
  for (const one of all) {
    const keys = new Set([one.name, ...one.shares]);
    const joined = groups.filter((group) => [...keys].some((key) => group.keys.has(key)));
    const [first, ...others] = joined;
    if (first === undefined) {
      groups.push({ members: [one], keys });
      continue;
    }
    for (const group of [{ members: [one], keys }, ...others]) {
      first.members.push(...group.members);
      for (const key of group.keys) first.keys.add(key);
    }
    for (const group of others) groups.splice(groups.indexOf(group), 1);
  }
  return groups.map(({ members }) => inOrder(members));
}

function inOrder<T extends Sharing>(members: readonly T[]): T[] {
  const byName = new Map(members.map((one) => [one.name, one]));
  const placed = new Set<T>();
  const visit = (one: T) => {
    if (placed.has(one)) return;
    placed.add(one);
    for (const name of one.shares) {
      const other = byName.get(name);
      if (other !== undefined) visit(other);
    }
    ordered.push(one);
  };
  const ordered: T[] = [];
  for (const one of members) visit(one);
  return ordered;
}
