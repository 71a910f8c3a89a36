import test from 'ava';
import { peerRules } from '../../../../agent/network/kernel/peer-rules.ts';
import { IPV4, IPV6 } from '../../../../agent/network/model/family.ts';
import { ipv4Number } from '../../../../agent/network/model/names.ts';
import fc from '../../../support/properties.ts';

type Rule = Readonly<{
  priority: number;
  mark: number;
  mask: number;
  action: string;
  target: number;
}>;
const MAIN = 32766;

/** Returns the rules in the kernel's order, which is by priority and then by the time of insertion. */
function install(lines: Iterable<string>): Rule[] {
  const rules = [...new Set(lines)].map((line) => {
    const [, priority, , selector = '', action = '', target] = line.split(' ');
    const [mark = 0, mask = 0xffffffff] = selector.split('/').map(Number);
    return { priority: Number(priority), mark, mask, action, target: Number(target) };
  });
  rules.push({ priority: MAIN, mark: 0, mask: 0, action: 'lookup', target: MAIN });
  return rules.sort((a, b) => a.priority - b.priority);
}

/** Evaluates the rules as the kernel does. Returns the selected table and the number of comparisons. */
function route(rules: readonly Rule[], packetMark: number): { table: number; steps: number } {
  for (let [at, steps] = [0, 1]; ; steps++) {
    const { mark, mask, action, target } = rules[at++] as Rule;
    if (((packetMark ^ mark) & mask) !== 0) continue;
    if (action === 'lookup') return { table: target, steps };
    const next = rules.findIndex(({ priority }) => priority === target);
    if (next >= 0 && next < at) throw new Error('a goto rule must lead forward');
    if (next >= 0) at = next;
  }
}

// Most bits are often zero, so that peers share nodes of the tree.
const mark = fc
  .tuple(fc.integer({ min: 1, max: 0xdf_ffff }), fc.nat(255), fc.constantFrom(0xff, 0xc7, 0x38, 0))
  .map(([high, low, bits]) => high * 256 + (low & bits));

test("a peer's mark selects its table in any order of insertion, even if goto rules are missing", (t) => {
  const scenario = fc
    .uniqueArray(mark, { minLength: 2, maxLength: 40 })
    .chain(([unknown = 0, ...peers]) => {
      const rules = peers.flatMap((peer) => peerRules(IPV4, peer));
      const lookups = rules.filter((rule) => rule.includes('lookup'));
      const installed = fc.shuffledSubarray(rules).map((some) => [...some, ...lookups]);
      return fc.record({ unknown: fc.constant(unknown), peers: fc.constant(peers), installed });
    });
  const property = fc.property(scenario, ({ unknown, peers, installed }) => {
    const rules = install(installed);
    return (
      peers.every((peer) => route(rules, peer).table === peer) &&
      [0, unknown].every((other) => route(rules, other).table === MAIN)
    );
  });
  t.notThrows(() => fc.assert(property));
});

test('a packet is compared with few rules in a cluster of 5,000 hosts', (t) => {
  const peers = Array.from({ length: 5000 }, (_, i) => ipv4Number('192.168.0.1') + i);
  const rules = install(peers.flatMap((peer) => peerRules(IPV4, peer)));
  const steps = peers.slice(-512).map((peer) => route(rules, peer).steps);
  t.true(Math.max(...steps) <= 35);
  t.is(route(rules, 0).steps, 2);
});

test('no rule of the tree has mark 0, which the kernel treats as a wildcard when it deletes a rule', (t) => {
  t.deepEqual(peerRules(IPV6, ipv4Number('10.0.2.64')), [
    '-6 pref 100 fwmark 0 goto 32766',
    '-6 pref 202 fwmark 0x40/0x1ff goto 459',
    '-6 pref 459 fwmark 0xa000240 lookup 167772736',
  ]);
});
