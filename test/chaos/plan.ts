import type { SeededRandom } from '../sim/random.ts';

/** Faults that are injected on a host and reverted later. */
export const FAULT_KINDS = [
  'kill manager', // SIGKILL. shoald restarts the manager.
  'kill shoald', // The manager keeps running.
  'power loss', // All processes on the host are killed at once.
  'pause manager', // SIGSTOP, usually for longer than an election takes.
  'freeze host', // All processes on the host are paused.
  'partition', // The host's link is down.
  'deaf', // All inbound packets are dropped.
  'mute', // All outbound packets are dropped.
  'loss', // Some packets are dropped in both directions.
  'narrow link', // Bandwidth is limited to a few kilobytes per second, with a queue that adds delay.
  'full disk', // The disk with the manager's log and snapshots is full.
  'leader transfer', // SIGTERM to the leader.
] as const;
export type FaultKind = (typeof FAULT_KINDS)[number];
export type Fault = Readonly<{
  kind: FaultKind;
  /** The leader is looked up when the fault begins. */
  target: 'leader' | number;
  atMs: number;
  forMs: number;
  /** Packet loss in percent, or bandwidth in kbit/s. */
  degree: number;
}>;

/** Duration range of each fault. Most faults outlast an election, which takes 1 to 2 s. */
const FOR_MS: Readonly<Record<FaultKind, readonly [number, number]>> = {
  'kill manager': [0, 0],
  'kill shoald': [0, 0],
  'power loss': [500, 4_000],
  'pause manager': [800, 5_000],
  'freeze host': [800, 5_000],
  partition: [800, 6_000],
  deaf: [1_500, 6_000],
  mute: [1_500, 6_000],
  loss: [2_000, 6_000],
  'narrow link': [2_000, 6_000],
  'full disk': [3_000, 6_000],
  'leader transfer': [0, 0],
};

/**
 * Returns the faults of a run in chronological order. Kinds are drawn without replacement, so that even a short run
 * covers them. Some faults overlap, which affects two of the three hosts at once.
 */
export function planFaults(random: SeededRandom, hosts: number, durationMs: number): Fault[] {
  const faults: Fault[] = [];
  let deck: FaultKind[] = [];
  for (let atMs = 1_000; ; ) {
    if (deck.length === 0) deck = random.shuffled(FAULT_KINDS);
    const kind = deck.pop();
    if (kind === undefined) return faults;
    const [least, most] = FOR_MS[kind];
    const forMs = random.between(least, most);
    // A fault that outlasts the run would not be observed by the clients.
    if (atMs + forMs > durationMs) return faults;
    const isLeader = kind === 'leader transfer' || random.chance(0.5);
    const target = isLeader ? 'leader' : random.between(0, hosts - 1);
    const degree = kind === 'loss' ? random.between(10, 50) : random.between(40, 400);
    faults.push({ kind, target, atMs, forMs, degree });
    atMs += random.chance(0.25) ? Math.floor(forMs / 2) + 200 : forMs + random.between(800, 2_500);
  }
}
