// Compares the nodes' copies of a writable bind with the version of its files that a release would run.

import type {
  BindCompareJson,
  BindCopiesJson,
  BindCopyJson,
  NodeBindCopyJson,
} from '../../docker/api/bind-files.ts';
import type { ServiceSpecJson } from '../../docker/api/service-spec.ts';
import { messageOf } from '../../errors.ts';
import { databaseOf } from '../../model/service/database-of.ts';
import { dataPathsIn } from '../../model/volume/database-paths.ts';
import { bindVolumeName } from '../../model/volume/derived-volumes.ts';
import type { ClusterApi } from '../steps/apply.ts';
import { stackPath } from '../steps/release.ts';
import { mountsOf, recordsOf } from './bind-records.ts';
import { type BindCopies, statusOfError } from './client.ts';

/** A version of the files of a source, and what its volume has on the nodes. */
export type BindUpdate = BindCopies &
  Readonly<{
    source: string;
    secret: string;
    /** The secret that the services have now. */
    deployed: string | undefined;
    /** The services that mount the volume. */
    services: readonly string[];
    databases: readonly string[];
    /** Whether one of the services gets more replicas, which can start on the nodes with leftover copies. */
    addsReplicas: boolean;
    /** Why the project's files cannot be shipped. `secret` is then the deployed one. */
    problem?: string;
  }>;

type Api = Pick<ClusterApi, 'get' | 'post'>;

/** Returns how services use the volume of a source. */
export function usersOfBind(specs: readonly ServiceSpecJson[], volume: string) {
  const uses = specs.flatMap((spec) => {
    const { Image = '', Command = [], Args = [], Secrets } = spec.TaskTemplate.ContainerSpec ?? {};
    const mounts = mountsOf(spec).map(({ Target = '', ReadOnly = false }) => ({
      target: Target,
      readOnly: ReadOnly,
    }));
    return mountsOf(spec)
      .filter(({ Source }) => Source === volume)
      .map(({ Target = '', VolumeOptions: { Subpath = '' } = {} }) => ({
        service: spec.Name,
        subpath: Subpath,
        secret: Secrets?.find(({ File }) => File?.Name === Target)?.SecretName,
        databases: dataPathsIn(
          databaseOf({ image: Image, command: Command, args: Args, mounts }),
          Target,
          Subpath,
        ),
      }));
  });
  return {
    secret: uses.find(({ secret }) => secret !== undefined)?.secret,
    services: [...new Set(uses.map(({ service }) => service))],
    subpaths: new Set(uses.map(({ subpath }) => subpath)),
    databases: [...new Set(uses.flatMap(({ databases }) => databases))],
  };
}

/** Reports whether one of the named services has more replicas in `after` than in `before`. */
export function hasMoreReplicas(
  services: readonly string[],
  before: readonly ServiceSpecJson[],
  after: readonly ServiceSpecJson[],
): boolean {
  return services.some((name) => {
    const [from, to] = [before, after].map(
      (specs) => specs.find(({ Name }) => Name === name)?.Mode.Replicated?.Replicas,
    );
    return from !== undefined && to !== undefined && to > from;
  });
}

/** Asks the nodes what they would do with a version. A failure is a result, because the nodes never overwrite without a choice. */
export async function compareCopies(
  api: Api,
  stack: string,
  request: BindCompareJson,
): Promise<BindCopies> {
  let nodes: readonly NodeBindCopyJson[];
  try {
    nodes = (await api.post<BindCopiesJson>(`${stackPath(stack)}/binds/compare`, request)).Nodes;
  } catch (error) {
    if (typeof statusOfError(error) !== 'number') throw error;
    return { copies: [], unchecked: [messageOf(error)] };
  }
  // A copy that no task uses is a leftover if another one is in use.
  const isUsed = nodes.some(({ Copy }) => Copy.InUse);
  const isLeftover = (inUse: boolean | undefined): boolean => inUse === false && isUsed;
  const copies = nodes
    .filter(({ Copy }) => Copy.State === 'compared')
    .map(({ ID, Hostname, Copy: { InUse, Changes = 0, Conflicts = [] } }) => ({
      nodeId: ID,
      hostname: Hostname,
      isInUse: InUse === true,
      isLeftover: isLeftover(InUse),
      changes: Changes,
      conflicts: Conflicts.map(({ Path, Kind, Kept = false }) => ({
        path: Path,
        kind: Kind,
        isKept: Kept,
      })),
    }));
  const unchecked = nodes.flatMap(({ Hostname, Copy }) => {
    const problem = problemOf(Copy);
    return problem === undefined || isLeftover(Copy.InUse) ? [] : `${Hostname} (${problem})`;
  });
  return { copies, unchecked };
}

function problemOf({ State, Problem }: BindCopyJson): string | undefined {
  if (State === 'unknown-version') return 'it has no record of those files';
  return State === 'unchecked' ? (Problem ?? 'no reason was given') : undefined;
}

/**
 * Compares the binds to which a rollback gives other files, and those of the `updated` services. An automatic rollback
 * can have left a conflict in a bind that already has the right version.
 */
export async function rollbackUpdates(
  api: Api,
  stack: string,
  before: readonly ServiceSpecJson[],
  after: readonly ServiceSpecJson[],
  updated: readonly string[],
): Promise<BindUpdate[]> {
  const records = after.flatMap(recordsOf).filter(({ kind }) => kind === 'volume');
  const updates = [...new Set(records.map(({ source }) => source))].map(async (source) => {
    const volume = bindVolumeName(stack, source);
    const { secret, services, databases } = usersOfBind(after, volume);
    const deployed = usersOfBind(before, volume).secret;
    const isUpdated = secret !== deployed || services.every((name) => updated.includes(name));
    if (secret === undefined || !isUpdated) return [];
    const found = await compareCopies(api, stack, {
      Source: source,
      Secret: secret,
      Databases: databases,
    });
    const addsReplicas = hasMoreReplicas(services, before, after);
    return [{ source, secret, deployed, services, databases, addsReplicas, ...found }];
  });
  return (await Promise.all(updates)).flat();
}
