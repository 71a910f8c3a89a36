// Checks that a healthy host behind a slow, lossy link is never marked as down, that a dead one still is, and that the
// link does not delay the failover of other hosts.
//
// Uses `hosts.ts`. One host has a round trip of 80 ms, and its messages are delayed by TCP's retransmission backoff. A
// message is lost up to three times in a row, which happens about once a day at 1 % loss. A seed determines each run.
import test from 'ava';
import { NodeState } from '../../../../shared/gen/shoal/v1/objects.ts';
import type { Random } from '../../../../shared/random.ts';
import { openHosts } from './hosts.ts';

const RETRANSMIT_MS = 280;

for (const nodeId of ['w1', 'm1']) {
  for (let seed = 1; seed <= 3; seed++) {
    test(`${nodeId} behind a lossy link stays up until it dies, seed ${seed}`, async (t) => {
      let lossRatio = 0;
      const delayMs = (random: Random) => {
        let losses = 0;
        while (losses < 3 && random.next() < lossRatio) losses++;
        return 40 + RETRANSMIT_MS * (2 ** losses - 1);
      };
      const startAt = (id: string) => (id === 'm1' ? 'm1' : 'm2');
      const hosts = await openHosts(seed, ['w1', 'w2', 'w3'], startAt, {
        slow: { nodeId, delayMs },
      });
      const { clock, history } = hosts;
      const down = () =>
        history.filter(({ state }) => state === NodeState.DOWN).map((change) => change.nodeId);
      await clock.advance(5_000);
      lossRatio = 0.2;
      await clock.advance(200_000);
      t.deepEqual(down(), []);

      hosts.kill('w2');
      await clock.advance(3_100);
      t.deepEqual(down(), ['w2']);
      hosts.kill(nodeId);
      await clock.advance(15_000);
      t.deepEqual(down(), ['w2', nodeId]);
      await hosts.close();
    });
  }
}
