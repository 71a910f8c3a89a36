import test from 'ava';
import { longConnections } from '../../../../agent/api/relay/long-connections.ts';
import { ManualClock } from '../../../support/manual-clock.ts';

const [TASK, CLIENT, PROXY, LOOPBACK] = ['0500000A', '0900000A', '0340FEA9', '0100007F'];
const socket = (local: string, remote: string, state: string, inode: number) =>
  `   0: ${local} ${remote} ${state} 00000000:00000000 00:00000000 00000000     0        0 ${inode} 1`;
const LISTENER = socket('00000000:0050', '00000000:0000', '0A', 1);
const from = (address: string, inode: number) =>
  socket(`${TASK}:0050`, `${address}:C001`, '01', inode);

/** Returns the result and the number of reads. `socketsAt` returns the connections at each read. */
async function watch(socketsAt: (read: number) => string[]) {
  const clock = new ManualClock();
  let reads = 0;
  const readSockets = async () => [LISTENER, ...socketsAt(reads++)].join('\n');
  const deps = { clock, readSockets, proxyAddress: () => '169.254.64.3' };
  const result = longConnections(deps, 1, new AbortController().signal);
  for (let step = 0; step < 6; step++) await clock.advance(5_000);
  return { ...(await result), reads };
}

test('longConnections() counts the inbound connections that stay open', async (t) => {
  t.like(await watch(() => [from(CLIENT, 2), from(PROXY, 3)]), { Direct: 1, Proxied: 1 });
});

test('longConnections() ends early when the connections close, even if their ports are reused', async (t) => {
  t.deepEqual(await watch((read) => [from(CLIENT, 2 + read)]), { Direct: 0, Proxied: 0, reads: 2 });
});

test('longConnections() ignores outbound connections and those within the task', async (t) => {
  const outbound = socket(`${TASK}:C002`, `${CLIENT}:1538`, '01', 3);
  t.deepEqual(await watch(() => [from(LOOPBACK, 2), outbound]), {
    Direct: 0,
    Proxied: 0,
    reads: 1,
  });
});
