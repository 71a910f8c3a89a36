import type {
  Bottleneck,
  CapacityState,
  OperatingPoint,
  ScalingTrial,
} from '../../../shared/gen/shoal/v1/autoscale.ts';

/** The service's task counts at the time of a decision. */
export type Fleet = Readonly<{
  replicas: number;
  ready: number;
  maxReplicas: number;
  nowMs: number;
}>;

/** A trial that has its baseline. */
export type Trial = ScalingTrial & Readonly<{ before: OperatingPoint }>;

/** A step of a trial, which consists of the baseline and the count to compare with it. */
export type Step = Omit<Trial, 'startedAtMs' | 'readyAtMs'>;

export type Verdict =
  /** The trial has no result yet. `changes` updates the trial. */
  | Readonly<{ kind: 'open'; changes?: Partial<Step> }>
  /** The reason for the trial has gone. `learned` updates the state. */
  | Readonly<{ kind: 'resolved'; learned?: Partial<CapacityState> }>
  /** The added tasks have helped, but are not enough. With `isDoubtful`, a useless next step returns to the known bottleneck. */
  | Readonly<{ kind: 'helped'; next: Step; isDoubtful?: boolean }>
  | (Readonly<{ kind: 'useless' }> & Useless);

/** The added tasks have not helped, or have made things worse. Only `replicas` tasks are useful. */
export type Useless = Readonly<{ after: OperatingPoint; replicas: number; isHarmful?: boolean }>;

export const OPEN: Verdict = { kind: 'open' };

/** How the load compares with the time when a bottleneck was found. `changed` starts a probe at once. */
export type Review = 'unknown' | 'resolved' | 'unchanged' | 'worsened' | 'changed';

/** Interprets one metric's measurements for `machine.ts`. An instance serves one decision. */
export interface Objective {
  /** The count that no step needs to exceed. */
  readonly usefulReplicas: number;
  /** Returns the first step of a trial, if the target is missed. */
  start(state: CapacityState): Step | undefined;
  /** Evaluates a trial while none of its tasks is ready. */
  revise(state: CapacityState, trial: Trial): Verdict;
  /** Evaluates a trial whose tasks have been ready since `trial.readyAtMs`. */
  evaluate(state: CapacityState, trial: Trial): Verdict;
  review(state: CapacityState, bottleneck: Bottleneck, after: OperatingPoint): Review;
  /** Returns the first step of a trial that checks whether a bottleneck still exists. */
  probe(state: CapacityState, bottleneck: Bottleneck): Step;
  /** Updates the state from measurements outside a trial or bottleneck. */
  learn(state: CapacityState): CapacityState;
}
