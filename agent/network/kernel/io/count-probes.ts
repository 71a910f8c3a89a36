import { within } from '../../../../shared/async/within.ts';
import { ShoalError } from '../../../../shared/errors.ts';
import { systemClock } from '../../../../shared/io/system.ts';
import { PROBE_UDP_LENGTH } from '../../../../shared/model/network/overlay-probe.ts';
import { run } from './run.ts';

const TABLE = 'inet swprobe';
const FIRST_READ_MS = 20;

/**
 * Returns the number of probes that arrive at the data path port while `during` runs. The kernel owns that port, so
 * nftables counts them, in a chain that comes after those of all firewalls. It returns early once a probe has
 * arrived. Calls must not overlap.
 */
export async function countProbes(port: number, during: () => Promise<void>): Promise<number> {
  const remove = `table ${TABLE}\ndelete table ${TABLE}\n`;
  await nft(`${remove}table ${TABLE} {
    chain in {
      type filter hook input priority 10000
      udp dport ${port} udp length ${PROBE_UDP_LENGTH} counter drop
    }
  }\n`);
  try {
    const sending = during();
    for (let waitMs = FIRST_READ_MS; ; waitMs *= 2) {
      const isOver = await within(systemClock, waitMs, sending);
      if (isOver) await sending;
      const [, packets] = /counter packets (\d+)/.exec(await nft(`list table ${TABLE}\n`)) ?? [];
      if (packets === undefined)
        throw new ShoalError('internal', `the table ${TABLE} has lost its counter`);
      if (isOver || packets !== '0') return Number(packets);
    }
  } finally {
    await nft(remove);
  }
}

async function nft(script: string): Promise<string> {
  const { status, stdout, stderr } = await run('nft', ['-f', '-'], script);
  if (status !== 0) throw new ShoalError('internal', `cannot count probes: ${stderr.trim()}`);
  return stdout;
}
