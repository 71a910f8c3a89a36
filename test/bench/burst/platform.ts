import type { TestCluster } from '../../e2e/support/cluster.ts';
import type { Containers } from './containers.ts';
import type { Scenario } from './scenarios.ts';
import type { Site } from './visitors.ts';

export type State = Readonly<{ replicas: number; ready: number; message: string }>;

/** A scenario's service, whose first tasks are ready. */
export type Deployment = Readonly<{
  site: Site;
  /** Is called when the first visitors arrive. */
  begin?(): Promise<unknown>;
  read(): Promise<State>;
  remove(): Promise<void>;
}>;

/** A running cluster with the image. `directory` is for temporary files. */
export type Testbed = Readonly<{
  cluster: TestCluster;
  containers: Containers;
  mount: string;
  clients: readonly string[];
  directory: string;
}>;

/** Deploys a scenario under a name that is unique in the cluster. A twin has no queue. */
export type Deploy = (
  testbed: Testbed,
  scenario: Scenario,
  name: string,
  isTwin?: boolean,
) => Promise<Deployment>;

/** A system whose autoscaler is measured. */
export type Platform = Readonly<{
  name: string;
  /** Whether the other platforms must be no worse than this one. */
  isBaseline: boolean;
  cluster: TestCluster;
  supports(scenario: Scenario): boolean;
  /** Creates the cluster. `directory` is for temporary files. */
  up(directory: string): Promise<Deploy>;
}>;
