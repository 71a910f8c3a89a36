import { UsageError } from '../../command-line/arguments.ts';

export type Host = Readonly<{ id: string; name: string }>;
/** `wasReady` is false for a node that was already down at the time of the backup. */
export type LostHost = Host & Readonly<{ wasManager: boolean; wasReady: boolean }>;
export type Pair = Readonly<{ lost: LostHost; next: Host }>;

/** Parses `LOST=NEW` arguments into a map from the lost node's id to the new node's name or id. */
export function parseChoices(texts: readonly string[], lost: readonly Host[]): Map<string, string> {
  const choices = new Map<string, string>();
  for (const text of texts) {
    const [, from, to] = /^([^=]+)=([^=]+)$/.exec(text) ?? [];
    if (from === undefined || to === undefined)
      throw new UsageError(`invalid --node "${text}": expected LOST=NEW, for example h1=web1`);
    const { id } = named(lost, from, 'in the backup');
    if (choices.has(id)) throw new UsageError(`--node names ${from} twice`);
    choices.set(id, to);
  }
  return choices;
}

/**
 * Gives each lost node a replacement. Explicit choices come first, then equal hostnames, then unused hosts in their order.
 * The remaining nodes share the hosts evenly, and come last in the result.
 */
export function chooseReplacements(
  lost: readonly LostHost[],
  hosts: readonly Host[],
  choices: ReadonlyMap<string, string>,
): Pair[] {
  const left = new Set(
    lost.toSorted(
      (a, b) =>
        Number(b.wasReady) - Number(a.wasReady) ||
        Number(b.wasManager) - Number(a.wasManager) ||
        a.name.localeCompare(b.name),
    ),
  );
  const pairs: Pair[] = [];
  const load = new Map(hosts.map((host) => [host, 0]));
  const assign = (choose: (one: LostHost) => Host | undefined) => {
    for (const one of left) {
      const next = choose(one);
      if (next === undefined) continue;
      pairs.push({ lost: one, next });
      load.set(next, (load.get(next) ?? 0) + 1);
      left.delete(one);
    }
  };
  assign(({ id }) => {
    const choice = choices.get(id);
    return choice === undefined ? undefined : named(hosts, choice, 'among the new nodes');
  });
  assign(({ name }) => hosts.find((host) => host.name === name && load.get(host) === 0));
  assign(() => [...load].reduce((least, one) => (one[1] < least[1] ? one : least))[0]);
  return pairs;
}

/** Throws if a choice differs from a replacement that an earlier run has made. */
export function checkChoices(choices: ReadonlyMap<string, string>, pairs: readonly Pair[]): void {
  for (const { lost, next } of pairs) {
    const choice = choices.get(lost.id);
    if (choice === undefined || [next.id, next.name].includes(choice)) continue;
    throw new UsageError(
      `invalid --node: ${next.name} has already replaced ${lost.name}. To choose another node, start again on new hosts`,
    );
  }
}

/** Returns the number of managers to end with. With too few hosts it is odd, because a further one adds no fault tolerance. */
export function managerCount(lost: readonly LostHost[], hosts: number): number {
  const before = Math.max(1, lost.filter(({ wasManager }) => wasManager).length);
  return hosts >= before ? before : hosts - (1 - (hosts % 2));
}

function named<T extends Host>(hosts: readonly T[], reference: string, where: string): T {
  const [found, other] = hosts.filter(({ id, name }) => id === reference || name === reference);
  if (found !== undefined && other === undefined) return found;
  const known = hosts.map(({ id, name }) => `${name} (${id})`).join(', ');
  const problem = found ? 'several nodes are named' : 'there is no node';
  throw new UsageError(`invalid --node: ${problem} ${reference} ${where}: ${known}`);
}
