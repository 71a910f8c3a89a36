import type { ManagerLink } from '../../../../agent/cluster/session/link.ts';
import { ManagerDirectory } from '../../../../agent/cluster/session/managers.ts';
import { AgentSession } from '../../../../agent/cluster/session/session.ts';
import type { WatchedNodes } from '../../../../agent/network/paths/prober.ts';
import { Dispatcher } from '../../../../manager/nodes/dispatcher/dispatcher.ts';
import { LeaderLiveness } from '../../../../manager/nodes/dispatcher/leader-liveness.ts';
import { peerKey } from '../../../../manager/nodes/dispatcher/tcp-table.ts';
import { sleep } from '../../../../shared/clock.ts';
import { ShoalError } from '../../../../shared/errors.ts';
import {
  type AgentMessage,
  AttachNetworkResponse,
  ManagerMessage,
} from '../../../../shared/gen/shoal/v1/dispatcher.ts';
import { NodeDescription, NodeState } from '../../../../shared/gen/shoal/v1/objects.ts';
import type { LivenessDigest } from '../../../../shared/gen/shoal/v1/peer.ts';
import { silentLog } from '../../../../shared/log.ts';
import { type Random, randomInt } from '../../../../shared/random.ts';
import { FEATURES } from '../../../../shared/version-gates/table.ts';
import type { ManualClock } from '../../../support/manual-clock.ts';
import { clusterFixture, nodeFixture } from '../../../support/objects.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';
import { StallingClock } from '../../../support/stalling-clock.ts';
import { storeFixture } from '../../../support/store.ts';

const LATENCY_MOST_MS = 20;
const LEADER = 'm2';

/** One host behind a slow link. `delayMs` returns the time that a message takes in one direction. */
type SlowLink = Readonly<{ nodeId: string; delayMs: (random: Random) => number }>;

export type HostsOptions = Readonly<{
  slow?: SlowLink;
  /** Enables TCP probes, and returns the time that a manager needs to read its kernel's connection table. */
  tableReadMs?: () => number;
  /** Returns the time that a manager spends on each new connection. Connections wait for it in arrival order. */
  handshakeMs?: () => number;
  /** If true, the leader sees Raft traffic from the managers that are alive. */
  hasRaftActivity?: boolean;
  heartbeatPeriodMs?: number;
  /** Gives every host a responder, and receives the nodes that an agent is asked to probe. */
  probe?: (nodeId: string, nodes: WatchedNodes) => void;
}>;

/** TCP and TLS send this many messages before the first byte of a session arrives. */
const HANDSHAKE_MESSAGES = 5;

/** Lists each manager once. A simulated worker's own manager is also among the remote ones, unlike a real host's. */
class DistinctManagers extends ManagerDirectory {
  override targets(lost?: string, localOnly?: boolean): string[] {
    return [...new Set(super.targets(lost, localOnly))];
  }
}

/** An ordered pipe with latency. A dead host neither sends nor receives. */
class Pipe<T> {
  readonly #items: T[] = [];
  readonly #clock: ManualClock;
  readonly #delayMs: () => number;
  readonly #reader: StallingClock;
  readonly #isAlive: () => boolean;
  #readyMs = 0;
  #wake: () => void = () => undefined;
  #isClosed = false;

  constructor(
    clock: ManualClock,
    delayMs: () => number,
    reader: StallingClock,
    isAlive: () => boolean,
  ) {
    this.#clock = clock;
    this.#delayMs = delayMs;
    this.#reader = reader;
    this.#isAlive = isAlive;
  }

  send(item: T): void {
    const nowMs = this.#clock.monotonicMs();
    this.#readyMs = Math.max(this.#readyMs, nowMs + this.#delayMs());
    this.#clock.after(this.#readyMs - nowMs, () =>
      this.#reader.read(() => {
        if (!this.#isAlive()) return;
        this.#items.push(item);
        this.#wake();
      }),
    );
  }

  /** Delays all items, for the handshakes of a new connection. */
  hold(durationMs: number): void {
    this.#readyMs = this.#clock.monotonicMs() + durationMs;
  }

  close(): void {
    this.#isClosed = true;
    this.#wake();
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<T> {
    while (!this.#isClosed) {
      const item = this.#items.shift();
      if (item !== undefined) yield item;
      else {
        await new Promise<void>((resolve) => {
          this.#wake = resolve;
        });
      }
    }
  }
}

/**
 * Simulates two managers (m2 is the leader) and several workers on one virtual clock, using the real dispatchers,
 * leader liveness and agent sessions. The seed determines the link latencies. Each host has one thread, which can be
 * stalled. `startAt` returns the manager that a host treats as its own, or undefined if it chooses one at random.
 */
export async function openHosts(
  seed: number,
  workers: readonly string[],
  startAt: (nodeId: string) => string | undefined,
  {
    slow,
    tableReadMs,
    handshakeMs,
    hasRaftActivity,
    heartbeatPeriodMs = 1_000,
    probe,
  }: HostsOptions = {},
) {
  const ids = ['m1', 'm2', ...workers];
  const spec = { ...clusterFixture().spec, dispatcherHeartbeatNs: heartbeatPeriodMs * 1e6 };
  const fixture = await storeFixture(
    {
      cluster: [clusterFixture({ spec })],
      node: ids.map((id) =>
        nodeFixture({
          id,
          status: { state: NodeState.UNKNOWN },
          ...(id.startsWith('m') ? { managerStatus: { raftId: id, address: id } } : {}),
        }),
      ),
    },
    { seed },
  );
  const { clock, store } = fixture;
  const random = new SeededRandom(seed);
  const threads = new Map(ids.map((id) => [id, new StallingClock(clock)]));
  const threadOf = (nodeId: string): StallingClock => {
    const thread = threads.get(nodeId);
    if (thread === undefined) throw new Error(`there is no host ${nodeId}`);
    return thread;
  };
  const runs = (nodeId: string) =>
    new Promise<void>((resolve) => {
      threadOf(nodeId).read(resolve);
    });
  const isSlow = (a: string, b: string) => a !== b && [a, b].includes(slow?.nodeId ?? '');
  const delayMs = (a: string, b: string) =>
    slow !== undefined && isSlow(a, b)
      ? slow.delayMs(random)
      : randomInt(random, 1, LATENCY_MOST_MS);
  const dead = new Set<string>();
  const stop = new AbortController();
  const withoutDigests = new Set<string>();
  const digests: LivenessDigest[] = [];
  const counts = { attempts: 0, lostSessions: 0 };
  const peerOf = (nodeId: string) => `10.0.0.1:${1 + ids.indexOf(nodeId)}`;
  const connections = tableReadMs && {
    acknowledged: async () => {
      await sleep(clock, tableReadMs());
      return new Set(ids.filter((id) => !dead.has(id)).map((id) => peerKey(peerOf(id)) ?? ''));
    },
  };
  const acceptsAtMs = new Map<string, number>();
  const accepted = async (target: string) => {
    const costMs = handshakeMs?.() ?? 0;
    if (costMs === 0) return;
    const atMs = Math.max(clock.monotonicMs(), acceptsAtMs.get(target) ?? 0) + costMs;
    acceptsAtMs.set(target, atMs);
    await sleep(clock, atMs - clock.monotonicMs());
  };
  const status = () => ({
    ...fixture.consensus.status(),
    members: ['m1', 'm2'].map((id) => ({
      member: { raftId: id, nodeId: id, address: id, raftAddress: id },
      learner: false,
      active: hasRaftActivity === true && !dead.has(id),
      matchIndex: 0,
    })),
  });
  const liveness = new LeaderLiveness({
    ...fixture,
    consensus: { status },
    clock: threadOf(LEADER),
    log: silentLog,
  });
  const loops = [liveness.run(stop.signal)];
  const dispatchers = new Map<string, Dispatcher>();
  for (const nodeId of ['m1', 'm2']) {
    const dispatcher = new Dispatcher({
      ...fixture,
      clock: threadOf(nodeId),
      nodeId,
      ...(connections && { connections }),
      leader: {
        reportTaskStatuses: async () => undefined,
        reportSamples: async () => undefined,
        awaitApplied: async () => ({ lagging: [] }),
        reportLiveness: async (digest, signal) => {
          if (nodeId !== LEADER) {
            await sleep(clock, delayMs(nodeId, LEADER), signal);
            await runs(LEADER);
          }
          if (withoutDigests.has(nodeId)) throw new ShoalError('deadline-exceeded', 'no response');
          digests.push(digest);
          const response = dead.has(nodeId) ? {} : liveness.report(digest);
          if (isSlow(nodeId, LEADER)) await sleep(clock, delayMs(nodeId, LEADER), signal);
          return response;
        },
      },
      log: silentLog,
    });
    dispatchers.set(nodeId, dispatcher);
    loops.push(dispatcher.run(stop.signal));
  }

  const linkOf = (nodeId: string): ManagerLink => ({
    open(target) {
      counts.attempts++;
      const isAlive = () => !dead.has(target) && !dead.has(nodeId);
      const delay = () => delayMs(nodeId, target);
      const up = new Pipe<AgentMessage>(clock, delay, threadOf(target), isAlive);
      const down = new Pipe<ManagerMessage>(clock, delay, threadOf(nodeId), isAlive);
      if (isSlow(nodeId, target)) {
        up.hold(Array.from({ length: HANDSHAKE_MESSAGES }, delay).reduce((a, b) => a + b));
      }
      const cut = new AbortController();
      void (async () => {
        try {
          await accepted(target);
          if (isAlive()) dispatchers.get(target)?.connectionAccepted();
          await runs(target);
          if (cut.signal.aborted || !isAlive()) return;
          const messages = dispatchers.get(target)?.session(nodeId, up, cut.signal, peerOf(nodeId));
          for await (const bytes of messages ?? []) down.send(ManagerMessage.decode(bytes));
        } finally {
          if (isAlive()) down.close();
        }
      })().catch(() => undefined);
      return {
        send: async (message) => up.send(message),
        messages: down,
        cancel: () => {
          down.close();
          // The cancellation has no effect if either host is dead.
          if (!isAlive()) return;
          void runs(target).then(() => {
            cut.abort();
            up.close();
          });
        },
      };
    },
    publish: async () => undefined,
    attachNetwork: async () => AttachNetworkResponse.fromPartial({}),
    detachNetwork: async () => undefined,
    close: () => undefined,
  });
  const handler = {
    update: () => undefined,
    logs: () => undefined,
    connected: (isConnected: boolean) => {
      if (!isConnected) counts.lostSessions++;
    },
  };
  const sessions = ids.map((nodeId) => {
    const managers = ['m1', 'm2'].map((address) => ({ nodeId: address, address }));
    const directory = new DistinctManagers(nodeId, managers, random);
    directory.setLocal(startAt(nodeId));
    const session: AgentSession = new AgentSession({
      link: linkOf(nodeId),
      managers: directory,
      handler: {
        ...handler,
        assignments: ({ revision }) => session.applied(revision),
        probe: (nodes) => probe?.(nodeId, nodes),
      },
      hasResponder: () => probe !== undefined,
      clock: threadOf(nodeId),
      random,
      log: silentLog,
      description: NodeDescription.fromPartial({ hostname: nodeId, features: [...FEATURES] }),
      address: nodeId,
    });
    session.start();
    return session;
  });

  /** Every node state transition, with its time. */
  const history: { nodeId: string; state: NodeState; atMs: number }[] = [];
  store.onCommit(({ changes }) => {
    for (const change of changes) {
      if (change.table !== 'node') continue;
      const state = change.object.status?.state ?? NodeState.UNKNOWN;
      if (state === change.previous?.status?.state) continue;
      history.push({ nodeId: change.object.id, state, atMs: clock.monotonicMs() });
    }
  });
  return {
    ids,
    store,
    sessions,
    clock,
    random,
    history,
    digests,
    counts,
    /** The managers whose digests do not reach the leader. */
    withoutDigests,
    /** Returns the nodes that have a session on the manager. */
    nodesOf: (managerId: string) => dispatchers.get(managerId)?.nodes() ?? [],
    threadOf,
    /** Blocks the host's thread for the given duration. */
    stall: (nodeId: string, durationMs: number) => threadOf(nodeId).stall(durationMs),
    /** Kills the host silently. Messages in flight to or from it are lost. */
    kill: (nodeId: string) => dead.add(nodeId),
    close: async () => {
      stop.abort();
      await clock.advance(10_000); // Let any stall in progress finish.
      await Promise.all([...loops, ...sessions.map((session) => session.close())]);
    },
  };
}
