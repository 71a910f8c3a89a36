import { Limiter } from '../../../../shared/async/limiter.ts';
import { nft, output } from '../../../network/kernel/io/firewalls.ts';
import type { Flow, PacketCounts, TracedFlow } from '../types.ts';

const TABLE = 'inet swtrace';
const REMOVE = [`table ${TABLE}`, `delete table ${TABLE}`];
/** Priorities before the `raw` table of iptables, and after all filters. */
const [FIRST, LAST] = [-350, 9_000];
const CHAINS = [
  { name: 'outbound-before', direction: 'outbound', hook: 'output', priority: FIRST },
  { name: 'outbound-after', direction: 'outbound', hook: 'output', priority: LAST },
  { name: 'inbound-before', direction: 'inbound', hook: 'prerouting', priority: FIRST },
  { name: 'inbound-after', direction: 'inbound', hook: 'input', priority: LAST },
] as const;

/** All traces use the same table. */
const traces = new Limiter(1);

/** Counts the packets of each flow on both sides of this host's firewalls while `during` runs. */
export function traceFlows(
  flows: readonly Flow[],
  during: () => Promise<unknown>,
  signal: AbortSignal,
): Promise<TracedFlow[]> {
  return traces.run(async () => {
    await nft([...REMOVE, `table ${TABLE}`, ...CHAINS.flatMap((chain) => commands(chain, flows))]);
    try {
      await during();
      const listing = await output('nft', ['list', 'table', ...TABLE.split(' ')]);
      return flows.map((flow, index) => ({
        ...flow,
        sent: countsOf(listing, 'outbound', index),
        received: countsOf(listing, 'inbound', index),
      }));
    } finally {
      await nft(REMOVE);
    }
  }, signal);
}

function commands(
  { name, direction, hook, priority }: (typeof CHAINS)[number],
  flows: readonly Flow[],
): string[] {
  return [
    `add chain ${TABLE} ${name} { type filter hook ${hook} priority ${priority}; }`,
    ...flows.flatMap(({ [direction]: match }, index) =>
      match ? `add rule ${TABLE} ${name} ${match} counter comment "${name} ${index}"` : [],
    ),
  ];
}

function countsOf(listing: string, direction: string, index: number): PacketCounts | undefined {
  const [before, after] = ['before', 'after'].map((side) => {
    const line = listing
      .split('\n')
      .find((text) => text.endsWith(`"${direction}-${side} ${index}"`));
    return /counter packets (\d+)/.exec(line ?? '')?.[1];
  });
  return before && after ? { before: Number(before), after: Number(after) } : undefined;
}
