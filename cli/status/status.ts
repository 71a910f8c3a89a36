// Builds the result of `shoal status`. The health comes only from the managers' list of problems.

import { nodeState } from '../../shared/dashboard/node-state.ts';
import { compareNames } from '../../shared/dashboard/tasks.ts';
import type { FloatingAddressJson } from '../../shared/docker/api/floating-addresses.ts';
import type { GitSourceJson } from '../../shared/docker/api/git.ts';
import type { ImbalanceJson } from '../../shared/docker/api/imbalances.ts';
import type { LocalTaskJson, LocalTasksJson } from '../../shared/docker/api/local-tasks.ts';
import type { OperationJson } from '../../shared/docker/api/operations.ts';
import type { ProblemJson, ProblemsJson } from '../../shared/docker/api/problems.ts';
import type { ReleaseJson } from '../../shared/docker/api/release.ts';
import type { ServerLossJson } from '../../shared/docker/api/server-loss.ts';
import type { NodeJson, ServiceJson } from '../../shared/docker/api/swarm.ts';
import { STACK_LABEL } from '../../shared/labels/names.ts';
import { expectedTasks } from '../../shared/model/service/expected-tasks.ts';
import { hostnameOf } from '../output/hostname.ts';
import { shortName } from '../project/service-names.ts';
import { serviceUrls, type UrlBase } from '../stack/report/urls.ts';

export type StatusFacts = Readonly<{
  /** False if the host has no leader. `nodes` and `services` then come from its manager's own replica. */
  isCurrent: boolean;
  nodes: readonly NodeJson[];
  /** Undefined if the host has no manager that responds. */
  services: readonly ServiceJson[] | undefined;
  urlBase: UrlBase;
  problems: ProblemsJson;
  /** What the host observes by itself. Undefined with a leader. */
  local?: LocalTasksJson | undefined;
  /** Undefined without a leader. */
  operations?: readonly OperationJson[] | undefined;
  serverLoss?: readonly ServerLossJson[] | undefined;
  imbalances?: readonly ImbalanceJson[] | undefined;
  git?: readonly GitSourceJson[] | undefined;
  floating?: readonly FloatingAddressJson[] | undefined;
  /** The newest release of the project's stack. */
  release?: ReleaseJson | undefined;
}>;

export type Health = 'healthy' | 'warning' | 'critical' | 'unknown';

/** The exit code of `shoal status`. Codes 1 and 2 mean a failed command and invalid usage, as for all commands. */
export const EXIT_CODES: Readonly<Record<Health, number>> = {
  healthy: 0,
  warning: 3,
  critical: 4,
  unknown: 5,
};

/** The output of `shoal status --format json`. An unknown list is null, so that no script mistakes it for an empty one. */
export type Status = Readonly<{
  Health: Health;
  Quorum: boolean;
  /** Without a quorum, when the manager last had contact with a leader. */
  KnownAt?: string;
  /** Without a quorum, the host that has responded, and the tasks that it observes. */
  Host?: Readonly<{
    ID: string;
    Hostname: string;
    Warnings: readonly string[];
    Tasks: readonly LocalTaskJson[];
  }>;
  Nodes: readonly NodeStatus[];
  Stacks: readonly WorkloadStatus[] | null;
  /** The services that belong to no stack. */
  Services: readonly WorkloadStatus[] | null;
  /** The stack of the project, with its services by their names in the Compose file. Absent outside a project. */
  Project?: Readonly<{
    Stack: string;
    Services: readonly WorkloadStatus[] | null;
    /** The newest release, if it has a verdict. */
    Release?: Pick<ReleaseJson, 'Number' | 'State' | 'Modified' | 'Verdict'>;
  }>;
  /** The followed branches. Absent if there are none, or if they are unknown. */
  Git?: readonly GitSourceJson[];
  /** Absent if there are none, or if they are unknown. */
  FloatingAddresses?: readonly FloatingAddressJson[];
  ServerLoss: readonly ServerLossJson[] | null;
  Imbalances: readonly ImbalanceJson[] | null;
  Operations: readonly OperationJson[] | null;
  Problems: readonly ProblemJson[];
}>;

export type NodeStatus = Readonly<{
  ID: string;
  Hostname: string;
  Role: string;
  State: string;
  Address: string;
  EngineVersion: string;
  Health: Health;
}>;

export type WorkloadStatus = Readonly<{
  Name: string;
  /** Null without a quorum. */
  RunningTasks: number | null;
  ExpectedTasks: number;
  URLs: readonly string[];
  Health: Health;
}>;

/** `project` only adds the services and the release of that stack. It changes no other field. */
export function statusOf(facts: StatusFacts, project?: string): Status {
  const { isCurrent, services, urlBase, operations, release, local } = facts;
  const problems = facts.problems.Problems;
  const healthOf = (isOwn: (object: ProblemJson['Object']) => boolean): Health =>
    isCurrent ? (severest(problems.filter((one) => isOwn(one.Object))) ?? 'healthy') : 'unknown';
  const workload = (Name: string, members: readonly ServiceJson[], Health: Health) => ({
    Name,
    RunningTasks: isCurrent
      ? sum(members.map(({ ServiceStatus }) => ServiceStatus?.RunningTasks ?? 0))
      : null,
    ExpectedTasks: sum(members.map(expectedTasks)),
    URLs: serviceUrls(members, urlBase),
    Health,
  });
  const single = (name: string, service: ServiceJson) =>
    workload(
      name,
      [service],
      healthOf(({ ID }) => ID === service.ID),
    );
  const stacks = Map.groupBy(services ?? [], ({ Spec }) => Spec.Labels?.[STACK_LABEL] ?? '');
  const separate = stacks.get('') ?? [];
  stacks.delete('');
  const ifKnown = (entries: WorkloadStatus[]) => (services ? entries.sort(byName) : null);
  const draining = (operations ?? []).flatMap(
    ({ Kind, Object: node }) => (Kind === 'drain' && node?.ID) || [],
  );
  const nodes = facts.nodes.map((node) => ({
    ID: node.ID,
    Hostname: hostnameOf(node),
    Role: isCurrent && node.ManagerStatus?.Leader ? 'leader' : node.Spec.Role,
    State: nodeState(node, draining.includes(node.ID)),
    Address: node.Status.Addr ?? '',
    EngineVersion: node.Description.Engine?.EngineVersion ?? '',
    Health: healthOf(({ Type, ID }) => Type === 'node' && ID === node.ID),
  }));
  const { KnownAt } = facts.problems;
  return {
    Health: healthOf(() => true),
    Quorum: isCurrent,
    ...(KnownAt !== undefined && { KnownAt }),
    ...(local && {
      Host: {
        ID: local.Node.ID,
        Hostname: local.Node.Hostname,
        Warnings: local.Warnings,
        Tasks: local.Tasks.toSorted(byName),
      },
    }),
    Nodes: (isCurrent ? nodes : unobservedNodes(nodes, local)).sort((a, b) =>
      compareNames(a.Hostname, b.Hostname),
    ),
    Stacks: ifKnown(
      [...stacks].map(([name, members]) =>
        workload(
          name,
          members,
          healthOf(({ Stack }) => Stack === name),
        ),
      ),
    ),
    Services: ifKnown(separate.map((service) => single(service.Spec.Name, service))),
    ...(project !== undefined && {
      Project: {
        Stack: project,
        ...(release?.Verdict && {
          Release: {
            Number: release.Number,
            State: release.State,
            Modified: release.Modified,
            Verdict: release.Verdict,
          },
        }),
        Services: ifKnown(
          (stacks.get(project) ?? []).map((service) =>
            single(shortName(service.Spec.Name, project), service),
          ),
        ),
      },
    }),
    ...(facts.git?.[0] && { Git: facts.git }),
    ...(facts.floating?.[0] && { FloatingAddresses: facts.floating }),
    ServerLoss: facts.serverLoss ?? null,
    Imbalances: facts.imbalances ?? null,
    Operations: operations ?? null,
    Problems: problems,
  };
}

/** Returns the nodes without a state, because only a leader has it. A host without a manager has only its peers. */
function unobservedNodes(
  stored: readonly NodeStatus[],
  local: LocalTasksJson | undefined,
): NodeStatus[] {
  const peers = local?.Peers.map((peer) => ({ ...peer, Role: 'unknown', EngineVersion: '' })) ?? [];
  const nodes = stored.length > 0 || local === undefined ? stored : [local.Node, ...peers];
  return nodes.map((node) => ({
    ...node,
    State: node.ID === local?.Node.ID ? 'disconnected' : 'unknown',
    Health: 'unknown',
  }));
}

/** Returns the highest severity. Advice does not count. */
export function severest(problems: readonly ProblemJson[]): Health | undefined {
  return (['critical', 'warning'] as const).find((severity) =>
    problems.some(({ Severity }) => Severity === severity),
  );
}

function sum(counts: readonly number[]): number {
  return counts.reduce((total, count) => total + count, 0);
}

function byName(a: Readonly<{ Name: string }>, b: Readonly<{ Name: string }>): number {
  return compareNames(a.Name, b.Name);
}
