import type { Session } from '../compare/session.ts';

/** The command line. README.md describes the options. */
export type Options = Readonly<{
  faults: readonly string[];
  victims: readonly string[];
  starts: readonly string[];
  slowServices: readonly string[];
  /** Undefined selects one run of each case. */
  runs: number | undefined;
  limitMs: number;
  rate: number;
  /** Whether the visitors of `loss` arrive at a floating address, if the system has such addresses. */
  hasAddress: boolean;
  /** The file to which `timeline` writes its recording. */
  series: string | undefined;
}>;

/** One run. An infinite figure is a time above the limit. */
export type Result = Readonly<{
  /** The case of the run, such as its fault and its victim. */
  name: string;
  figures: Readonly<Record<string, number>>;
  /** Details for the line of progress. */
  note?: string;
}>;

/** Measures on a new cluster of three managers. */
export type Scenario = Readonly<{
  supportsSwarm: boolean;
  run(session: Session, options: Options): AsyncGenerator<Result>;
}>;

/** Returns the case of each run, starting again after the last case. */
export function runsOf<T>(cases: readonly T[], { runs = cases.length }: Options): T[] {
  return Array.from({ length: runs }, (_, index) => cases[index % cases.length] as T);
}
