import test from 'ava';
import { SeriesWriter } from '../../../../manager/nodes/dispatcher/digest-series.ts';
import { Liveness } from '../../../../manager/nodes/dispatcher/liveness.ts';
import { Store } from '../../../../manager/store/store.ts';
import { createAction, updateAction } from '../../../../manager/store/tables.ts';
import { NodeState } from '../../../../shared/gen/shoal/v1/objects.ts';
import { LivenessDigest, NodeSession } from '../../../../shared/gen/shoal/v1/peer.ts';
import { randomInt } from '../../../../shared/random.ts';
import { nodeFixture } from '../../../support/objects.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';
import { applyDirect } from '../../../support/store.ts';

const TIMING = { heartbeatPeriodMs: 1_000, reconnectSpreadMs: 0 };
const IDS = Array.from({ length: 50 }, (_, i) => `n${i}`);

/** A leader with its own store. An incremental leader evaluates all nodes only when a check is due. */
function leaderOf(isIncremental: boolean) {
  const store = new Store();
  const status = { state: NodeState.UNKNOWN };
  applyDirect(
    store,
    IDS.map((id) => createAction('node', nodeFixture({ id, status }))),
  );
  let liveness = new Liveness();
  let sweepAtMs = 0;
  return {
    isReady: (id: string) => store.get('node', id)?.status?.state === NodeState.READY,
    elect() {
      liveness = new Liveness();
      sweepAtMs = 0;
    },
    take(digest: LivenessDigest, nowMs: number): boolean {
      liveness.digest(LivenessDigest.decode(LivenessDigest.encode(digest).finish()), store, nowMs);
      return liveness.continuesSeries(digest.managerId);
    },
    decide(nowMs: number) {
      const isSweep = !isIncremental || nowMs >= sweepAtMs;
      const { changes, nextCheckMs = Number.POSITIVE_INFINITY } = isSweep
        ? liveness.decide(store, TIMING, nowMs)
        : liveness.decideChanged(store, nowMs);
      sweepAtMs = isSweep ? nextCheckMs : Math.min(sweepAtMs, nextCheckMs);
      for (const { nodeId, status } of changes) {
        const node = store.get('node', nodeId);
        if (node !== undefined) applyDirect(store, [updateAction('node', { ...node, status })]);
      }
    },
    stateOf: (id: string) => store.get('node', id)?.status?.state,
    progressOf: (id: string) => `${liveness.appliedRevision(id)} ${liveness.networkFault(id)}`,
  };
}

for (let seed = 1; seed <= 10; seed++) {
  test(`short digests and incremental decisions match the full computation, seed ${seed}`, (t) => {
    const random = new SeededRandom(seed);
    const chance = (ratio: number) => random.next() < ratio;
    const [full, short] = [leaderOf(false), leaderOf(true)];
    const writer = new SeriesWriter();
    const agents = IDS.map((nodeId) => ({
      nodeId,
      heardMs: 0,
      applied: 0,
      fault: '',
      isOpen: true,
      backAtMs: 0,
    }));
    const counts = { full: 0, short: 0 };
    let revision = 0;
    let lostAtMs = 0;
    for (let nowMs = 0; nowMs < 60_000; nowMs += 500) {
      const departed: string[] = [];
      if (chance(0.3)) revision++;
      for (const agent of agents) {
        if (nowMs < agent.backAtMs) continue;
        if (chance(0.003)) {
          // The host dies, closes its session, or shuts down.
          agent.backAtMs = nowMs + 10_000;
          agent.isOpen = chance(0.4);
          if (!agent.isOpen && chance(0.5)) departed.push(agent.nodeId);
          continue;
        }
        agent.isOpen = true;
        if (nowMs - agent.heardMs >= 1_000) agent.heardMs = nowMs - 500 * randomInt(random, 0, 2);
        if (chance(0.9)) agent.applied = revision;
        if (chance(0.01)) agent.fault = agent.fault === '' ? 'nft failed' : '';
      }
      const open = agents.filter(({ isOpen }) => isOpen);
      const sessions = open.map(({ nodeId, heardMs, applied, fault }) =>
        NodeSession.fromPartial({
          nodeId,
          silentMs: nowMs - heardMs,
          appliedRevision: applied,
          networkFault: fault,
        }),
      );
      const digest = { managerId: 'm1', sessions, departed };
      const context = { nowMs, periodMs: 1_000, revision, isReady: short.isReady };
      if (chance(0.2)) {
        const partial = { managerId: 'm1', sessions: sessions.slice(0, 2), departed: [] };
        full.take(partial, nowMs);
        writer.answered(short.take(writer.partial(partial), nowMs));
      }
      if (chance(0.02)) for (const leader of [full, short]) leader.elect();
      else if (nowMs - lostAtMs > 5_000 && chance(0.05)) {
        // The call fails, and the manager retries.
        lostAtMs = nowMs;
        const lost = writer.periodic(
          { ...digest, sessions: sessions.map((one) => ({ ...one })) },
          context,
        );
        if (chance(0.5)) short.take(lost, nowMs);
        writer.answered(false);
      }
      full.take(digest, nowMs);
      for (let isTaken = false; !isTaken; ) {
        const sent = writer.periodic(digest, context);
        isTaken = short.take(sent, nowMs);
        writer.answered(isTaken);
        counts.short += sent.sessions.length;
      }
      counts.full += sessions.length;
      for (const leader of [full, short]) leader.decide(nowMs);
      const describe = (leader: typeof full) => [
        IDS.map(leader.stateOf).join(),
        open.map(({ nodeId }) => leader.progressOf(nodeId)).join(),
      ];
      t.deepEqual(describe(short), describe(full), `at ${nowMs} ms`);
    }
    t.true(
      counts.short < counts.full / 2,
      `${counts.short} of ${counts.full} sessions were listed`,
    );
  });
}

test('a leader that does not confirm the series receives every session each time', (t) => {
  const writer = new SeriesWriter();
  const sessions = IDS.map((nodeId) => NodeSession.fromPartial({ nodeId }));
  const listed = (nowMs: number) =>
    writer.periodic(
      { managerId: 'm1', sessions, departed: [] },
      { nowMs, periodMs: 1_000, revision: 0, isReady: () => true },
    ).sessions.length;
  t.is(listed(0), IDS.length);
  writer.answered(false);
  t.is(listed(500), IDS.length);
  writer.answered(true);
  t.is(listed(1_000), 0);
});
