// Narrows the status to one project, for a user at a terminal. JSON and the exit code always describe the whole cluster.

import type { ProblemJson } from '../../shared/docker/api/problems.ts';
import type { ServerLossJson } from '../../shared/docker/api/server-loss.ts';
import type { ServiceJson, TaskJson } from '../../shared/docker/api/swarm.ts';
import { withPortRanges } from '../../shared/text/port-ranges.ts';
import type { Status } from './status.ts';

/** The part of a status that concerns a project, and what it omits. */
export type ProjectView = Status &
  Readonly<{ Omitted: Readonly<{ Nodes: number; Problems: readonly ProblemJson[] }> }>;

type Project = NonNullable<Status['Project']>;

/**
 * Keeps the project's objects, its nodes, and the problems and operations of the cluster itself, which affect every
 * project. `services` and `tasks` are those of the project.
 */
export function projectView(
  status: Status,
  project: Project,
  services: readonly ServiceJson[],
  tasks: readonly TaskJson[],
): ProjectView {
  const { Stack: stack } = project;
  const losses = status.ServerLoss?.filter(({ Stack }) => Stack === stack) ?? [];
  // Without a leader, the nodes of the project's tasks are unknown.
  const nodes = status.Quorum ? nodesOf(status, losses, tasks) : status.Nodes;
  const ids = new Set([...nodes, ...services].map(({ ID }) => ID));
  const volumes = new Set(
    services.flatMap(({ Spec }) =>
      (Spec.TaskTemplate.ContainerSpec?.Mounts ?? []).map(({ Source }) => Source),
    ),
  );
  const hosts = new Set(
    project.Services?.flatMap(({ URLs }) => URLs).map(
      (url) => /^https:\/\/([^/:]+)/.exec(url)?.[1],
    ),
  );
  // Several stacks can share a volume or a certificate, which then belongs to another stack or to none.
  const isOwn = ({ Object: { Type, ID, Name, Stack } }: ProblemJson) =>
    Type === 'cluster' ||
    Stack === stack ||
    ids.has(ID) ||
    (Type === 'volume' && volumes.has(Name)) ||
    (Type === 'certificate' && hosts.has(Name));
  const problems = status.Problems.filter(isOwn);
  const operations = status.Operations?.filter(({ Kind, Object: subject }) => {
    if (subject === undefined || ids.has(subject.ID)) return true;
    if (Kind === 'release') return subject.Name === stack;
    const names = Kind.startsWith('volume-') ? subject.Name.split(', ') : [];
    return names.some((name) => volumes.has(name) || name.startsWith(`${stack}_`));
  });
  return {
    ...status,
    ...(status.Host && {
      Host: { ...status.Host, Tasks: status.Host.Tasks.filter(({ Stack }) => Stack === stack) },
    }),
    Nodes: nodes,
    Stacks: [],
    Services: [],
    Project: {
      ...withoutReportedVisits(project, problems),
      Services:
        project.Services?.map((one) => ({ ...one, URLs: withPortRanges(one.URLs) })) ?? null,
    },
    ...(status.Git && { Git: status.Git.filter(({ Stack }) => Stack === stack) }),
    ServerLoss: losses.map((loss) => (isAdvised(loss, problems) ? { ...loss, Advice: '' } : loss)),
    Imbalances: status.Imbalances?.filter(({ ServiceID }) => ids.has(ServiceID)) ?? null,
    Operations: operations ?? null,
    Problems: status.Problems && problems,
    Omitted: {
      Nodes: status.Nodes.length - nodes.length,
      Problems: status.Problems.filter((one) => !isOwn(one)),
    },
  };
}

/** Returns the nodes that run the project or have its data. A node that is down stays, although its tasks were replaced. */
function nodesOf({ Nodes }: Status, losses: readonly ServerLossJson[], tasks: readonly TaskJson[]) {
  const used = new Set(tasks.map(({ NodeID }) => NodeID));
  const current = new Set([
    ...tasks.filter(({ DesiredState }) => DesiredState === 'running').map(({ NodeID }) => NodeID),
    ...losses.flatMap(({ Servers }) => Servers.map(({ NodeID }) => NodeID)),
  ]);
  return Nodes.filter(({ ID, State }) => current.has(ID) || (used.has(ID) && State === 'down'));
}

/** Reports whether the remedy of a problem already has the commands of the advice about server loss. */
function isAdvised({ Advice, Servers }: ServerLossJson, problems: readonly ProblemJson[]): boolean {
  // That advice is to change the target of the backups, which no remedy mentions.
  if (Servers.some(({ HoldsBackups }) => HoldsBackups)) return false;
  const commands = Advice.match(/"shoal [^"]+(?=")/g);
  return commands?.every((one) => problems.some(({ Remedy }) => Remedy.includes(one))) ?? false;
}

/** Removes the failed visits of the release that a problem also reports. */
function withoutReportedVisits(project: Project, problems: readonly ProblemJson[]): Project {
  const { Release } = project;
  if (Release?.Verdict === undefined) return project;
  const reported = problems.filter(({ Kind }) => Kind === 'route-visit-failed');
  const Addresses = Release.Verdict.Addresses.filter(
    ({ Result, Service }) =>
      Result !== 'failed' || !reported.some((one) => one.Object.Name === Service),
  );
  return { ...project, Release: { ...Release, Verdict: { ...Release.Verdict, Addresses } } };
}
