import type { NodeJson, ServiceJson } from '../../../shared/docker/api/swarm.ts';
import type { VolumeOverviewJson } from '../../../shared/docker/api/volume-overview.ts';
import { STACK_LABEL } from '../../../shared/labels/names.ts';
import { Connector } from '../../engine/io/connector.ts';
import { listContexts } from '../../engine/io/contexts.ts';
import { type ConnectionFlags, destinationOf } from '../../engine/io/destination.ts';
import { Engine } from '../../engine/io/engine.ts';
import { hostnameOf } from '../../output/hostname.ts';
import { withEnvironmentContext } from '../../project/io/enter-environment.ts';
import { argumentStack, findStack } from '../../project/io/project.ts';
import { readEnvironments } from '../../project/io/read-project.ts';
import type { ProjectFlags } from '../../project/project-flags.ts';
import { membersOf, shortName } from '../../project/service-names.ts';
import { releasesOf } from '../../stack/history.ts';
import type { ObjectKind } from '../placeholders.ts';

export type NameQuery = Readonly<{
  kind: ObjectKind;
  /** The part of the name that the user has typed. */
  prefix: string;
  flags: ConnectionFlags & ProjectFlags;
  /** The arguments of the command, which can name the stack of a release. */
  rest?: readonly string[];
  /** Whether the command accepts the names of services and volumes in the project's Compose file. */
  usesProject: boolean;
}>;

/** Reads the names of a kind of object, without prompts or warnings. Stale reads also work without a leader. */
export async function objectNames({
  kind,
  prefix,
  flags: given,
  rest = [],
  usesProject,
}: NameQuery): Promise<string[]> {
  if (kind === 'context') return listContexts().map(({ name }) => name);
  if (kind === 'environment')
    return readEnvironments(given['compose-file'] ?? [], given['project-directory']);
  const flags = await withEnvironmentContext(given);
  const connector = new Connector(() => ({ ...destinationOf(flags), isUnattended: true }));
  const engine = new Engine(connector, true);
  if (kind === 'node') return (await engine.get<NodeJson[]>('/nodes')).map(hostnameOf);
  if (kind === 'release') {
    const releases = await releasesOf(engine, await argumentStack(engine, flags, rest));
    return releases.map((release) => String(release.Number));
  }
  // The full names work even if the Compose file is invalid.
  const preferShort = async (all: string[], ofStack: (stack: string) => readonly string[]) => {
    const stack = usesProject ? await findStack(engine, flags).catch(() => undefined) : undefined;
    const short = stack === undefined ? [] : ofStack(stack).map((name) => shortName(name, stack));
    const matching = short.filter((name) => name.startsWith(prefix));
    return matching.length > 0 ? matching : all;
  };
  if (kind === 'volume') {
    const { Volumes } = await engine.get<VolumeOverviewJson>('/cluster/volumes');
    const names = Volumes.map(({ Name }) => Name);
    return preferShort(names, (stack) => names.filter((name) => name.startsWith(`${stack}_`)));
  }
  const services = await engine.get<ServiceJson[]>('/services');
  if (kind === 'stack') return services.flatMap(({ Spec }) => Spec.Labels?.[STACK_LABEL] ?? []);
  const nameOf = ({ Spec }: ServiceJson) => Spec.Name;
  return preferShort(services.map(nameOf), (stack) => membersOf(services, stack).map(nameOf));
}
