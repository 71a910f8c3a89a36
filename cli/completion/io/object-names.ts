import type { NodeJson, ServiceJson } from '../../../shared/docker/api/swarm.ts';
import { STACK_LABEL } from '../../../shared/labels/names.ts';
import { Connector } from '../../engine/io/connector.ts';
import { type ConnectionFlags, destinationOf } from '../../engine/io/destination.ts';
import { Engine } from '../../engine/io/engine.ts';
import { hostnameOf } from '../../output/hostname.ts';
import { findStack } from '../../project/io/project.ts';
import type { ProjectFlags } from '../../project/project-flags.ts';
import { membersOf, shortName } from '../../project/service-names.ts';
import type { ObjectKind } from '../placeholders.ts';

export type NameQuery = Readonly<{
  kind: ObjectKind;
  /** The part of the name that the user has typed. */
  prefix: string;
  flags: ConnectionFlags & ProjectFlags;
  /** Whether the command accepts the names of services in the project's Compose file. */
  usesProject: boolean;
}>;

/** Reads the names of a kind of object, without prompts or warnings. Stale reads also work without a leader. */
export async function objectNames({
  kind,
  prefix,
  flags,
  usesProject,
}: NameQuery): Promise<string[]> {
  const connector = new Connector(() => ({ ...destinationOf(flags), isUnattended: true }));
  const engine = new Engine(connector, true);
  if (kind === 'node') return (await engine.get<NodeJson[]>('/nodes')).map(hostnameOf);
  const services = await engine.get<ServiceJson[]>('/services');
  if (kind === 'stack') return services.flatMap(({ Spec }) => Spec.Labels?.[STACK_LABEL] ?? []);
  // The full names work even if the Compose file is invalid.
  const stack = usesProject ? await findStack(engine, flags).catch(() => undefined) : undefined;
  const members = stack === undefined ? [] : membersOf(services, stack);
  const short = members
    .map(({ Spec }) => shortName(Spec.Name, stack ?? ''))
    .filter((name) => name.startsWith(prefix));
  return short.length > 0 ? short : services.map(({ Spec }) => Spec.Name);
}
