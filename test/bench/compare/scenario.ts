import type { Session } from './session.ts';

/** Records a figure of one round. For every figure, a lower value is better. */
export type Recorder = (title: string, value: number) => void;

/** A measurement on a running cluster of three managers. It leaves the cluster as it found it. */
export type Scenario = Readonly<{
  /** The number of rounds on each cluster. The default is 1. */
  rounds?: number;
  /** Skips Swarm, or also the earlier commits. */
  only?: 'shoal' | 'this checkout';
  /** Runs a round on all systems at once. Only for rounds that measure no elapsed time and mostly wait. */
  simultaneous?: true;
  setUp?(session: Session): Promise<void>;
  round(session: Session, record: Recorder): Promise<void>;
  tearDown?(session: Session): Promise<void>;
}>;
