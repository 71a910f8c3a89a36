// Checks that a frozen host is marked as down about as soon as a dead one, and that a host whose processes run is not.
//
// Uses `hosts.ts`, and gives each manager's agent a real `PathProber`. No host has an endpoint, so a host is probed only
// if the leader asks for it. The seed determines the time of the fault.
import test from 'ava';
import { ViewIndex } from '../../../../agent/network/model/view-index.ts';
import { PathProber } from '../../../../agent/network/paths/prober.ts';
import { NodeDescription, NodeState } from '../../../../shared/gen/shoal/v1/objects.ts';
import { silentLog } from '../../../../shared/log.ts';
import { randomInt } from '../../../../shared/random.ts';
import { FEATURES } from '../../../../shared/version-gates/table.ts';
import { decodeView } from '../../../agent/network/support/views.ts';
import { seeds } from '../../../support/sample.ts';
import { openHosts } from './hosts.ts';

const WORKERS = ['w1', 'w2', 'w3'];
const STALL_MS = 8_000;
/** The operations of the kernel's answer and of the responder's. */
const [KERNEL, RESPONDER] = [2, 24];

/** `w1` has its session on the follower `m1`, whose own agent is connected to `agentOfM1`. */
async function start(seed: number, agentOfM1 = 'm1') {
  const probers = new Map<string, PathProber>();
  const answers = new Map<string, number[]>();
  const hosts = await openHosts(seed, WORKERS, (id) => ({ w1: 'm1', m1: agentOfM1 })[id] ?? 'm2', {
    tableReadMs: () => 5,
    hasRaftActivity: true,
    probe: (nodeId, nodes) => probers.get(nodeId)?.watch(nodes),
  });
  const { ids, clock, random, history } = hosts;
  const networks = [{ id: 'in', name: 'in', vni: 1, subnet: '10.0.0.0/24', ingress: true }];
  const peers = ids.map((id, index) => ({ id, address: `10.9.0.${index}` }));
  for (const [index, nodeId] of ids.slice(0, 2).entries()) {
    const frames: Uint8Array[] = [];
    const send = (_: string, probe: Uint8Array) => {
      for (const operation of answers.get(ids[probe[5] ?? 0] ?? '') ?? [KERNEL, RESPONDER]) {
        const answer = probe.with(21, operation);
        answer.set(probe.subarray(0, 6), 6);
        frames.push(answer);
      }
    };
    const prober = new PathProber({
      nodeId,
      networkInner: '169.254.64.2',
      links: { send, receive: () => frames.splice(0), retain: () => undefined },
      clock: hosts.threadOf(nodeId),
      log: silentLog,
    });
    const view = new ViewIndex();
    view.replace(decodeView({ revision: 1, networks, hosts: peers, services: [] }, nodeId));
    prober.follow(view, view.commit(), `10.9.0.${index}`);
    prober.setConnected(true);
    prober.onChange(() => {
      const own = { hostname: nodeId, features: [...FEATURES], frozenNodes: prober.frozenReport };
      hosts.sessions[index]?.describe(NodeDescription.fromPartial(own));
    });
    probers.set(nodeId, prober);
  }
  await clock.advance(5_000 + randomInt(random, 0, 1_000));
  const startMs = clock.monotonicMs();
  return {
    ...hosts,
    /** Stalls a host's agent, while the given parts of the host answer probes. */
    pause(nodeId: string, durationMs: number, operations: number[]) {
      hosts.stall(nodeId, durationMs);
      answers.set(nodeId, operations);
      clock.after(durationMs, () => answers.delete(nodeId));
    },
    /** Ends the run, and returns the time after the fault at which each node was marked as down. */
    async downs(): Promise<Record<string, number>> {
      await clock.advance(STALL_MS + 5_000);
      const downs = history.filter(({ state }) => state === NodeState.DOWN);
      for (const prober of probers.values()) prober.close();
      await hosts.close();
      return Object.fromEntries(downs.map(({ nodeId, atMs }) => [nodeId, atMs - startMs]));
    },
  };
}

for (const seed of seeds(12)) {
  for (const [place, victim, agentOfM1, allowanceMs] of [
    ['the leader', 'w2', 'm1', 300],
    ['a follower', 'w1', 'm1', 300],
    // The leader's agent learns of the late node with the leader's next digest.
    ['a follower without its own agent', 'w1', 'm2', 800],
  ] as const) {
    test(`a frozen worker of ${place} is down about as soon as a dead one, seed ${seed}`, async (t) => {
      const [dead, frozen] = [await start(seed, agentOfM1), await start(seed, agentOfM1)];
      dead.kill(victim);
      frozen.pause(victim, STALL_MS, [KERNEL]);
      const [ofDead, ofFrozen] = [await dead.downs(), await frozen.downs()];
      t.deepEqual([Object.keys(ofDead), Object.keys(ofFrozen)], [[victim], [victim]]);
      const laterMs = (ofFrozen[victim] ?? 0) - (ofDead[victim] ?? 0);
      t.true(laterMs <= allowanceMs, `it took ${laterMs} ms longer`);
    });
  }

  for (const [what, durationMs, operations] of [
    ['is busy while its responder answers', STALL_MS, [KERNEL, RESPONDER]],
    ['is busy behind a firewall that blocks the overlay', STALL_MS, []],
    ['is frozen for 1 s', 1_000, [KERNEL]],
  ] as const) {
    test(`a worker stays up if it ${what}, seed ${seed}`, async (t) => {
      const hosts = await start(seed);
      for (const nodeId of ['w1', 'w2']) hosts.pause(nodeId, durationMs, [...operations]);
      t.deepEqual(await hosts.downs(), {});
    });
  }
}
