// Builds observations of etcd for the unit tests.
import type { InjectedFault } from '../nemesis.ts';
import type { FaultKind } from '../plan.ts';
import type { Observations } from './quorum.ts';

/**
 * Takes one string for each member, with a character for each second. `+` is ready, `s` is stopped and `x` has failed.
 * Member N runs on host hN, and etcd answers while two members are ready.
 */
export function observe(
  members: readonly string[],
  overrides: Partial<Observations> = {},
): Observations {
  const samples = [...(members[0] ?? '')].map((_, second) => ({
    fromMs: second * 1_000,
    toMs: second * 1_000 + 10,
    members: members.map((states, at) => ({
      taskId: `t${at}`,
      host: `h${at + 1}`,
      isReady: states[second] === '+',
    })),
    lostTaskIds: members.flatMap((states, at) => (states[second] === 'x' ? `t${at}` : [])),
  }));
  const quorumTimesMs = samples
    .filter((sample) => sample.members.filter(({ isReady }) => isReady).length >= 2)
    .map(({ fromMs }) => fromMs);
  return {
    samples,
    quorumTimesMs,
    endMs: samples.length * 1_000,
    faults: [],
    nodeDowns: [],
    stalls: [],
    ...overrides,
  };
}

export function fault(
  kind: FaultKind,
  host: string,
  fromSecond: number,
  toSecond: number,
): InjectedFault {
  return { kind, host, fromMs: fromSecond * 1_000, toMs: toSecond * 1_000 };
}
