import type { Family } from '../model/family.ts';

// A reply to a connection that another host forwarded has that host's address as its mark, and a routing rule selects
// the routing table of the same number. The kernel evaluates rules in order, so a plain list would cost each packet one
// comparison for each host. The rules therefore form a radix tree over the low bits of the mark. Each node of the tree
// is a priority, and `goto` rules lead to its children. With 5,000 hosts, a packet is compared with about 20 rules.
//
// The position of a rule depends only on the mark, so a host that joins or leaves moves no other rule. A `goto` rule
// never skips a rule that could match, and the kernel ignores a `goto` rule whose target is missing. A peer is
// therefore reachable whenever its own `lookup` rule exists, regardless of the order in which rules are changed.

const ROOT_PRIORITY = 200;
const DEPTH = 3;
const BITS_PER_LEVEL = 3;

/** Returns all routing rules that replies to one peer need. Peers share all of them except the last one. */
export function peerRules({ rulePrefix }: Family, mark: number): string[] {
  // Nearly all packets are unmarked, so let them skip the tree.
  const rules = [`${rulePrefix}pref 100 fwmark 0 goto 32766`];
  let priority = ROOT_PRIORITY;
  for (let level = 1; level <= DEPTH; level++) {
    const mask = 2 ** (level * BITS_PER_LEVEL) - 1;
    const bits = mark & mask;
    const child = ROOT_PRIORITY + bits * (DEPTH + 1) + level;
    // The kernel treats mark 0 as a wildcard when it deletes a rule, so such a rule could not be deleted reliably. No
    // rule is needed, because the child for zero bits directly follows its parent.
    if (bits !== 0) {
      rules.push(`${rulePrefix}pref ${priority} fwmark ${hex(bits)}/${hex(mask)} goto ${child}`);
    }
    priority = child;
  }
  rules.push(`${rulePrefix}pref ${priority} fwmark ${hex(mark)} lookup ${mark}`);
  return rules;
}

function hex(value: number): string {
  return `0x${value.toString(16)}`;
}
