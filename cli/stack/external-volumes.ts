import type { BindSourcesJson } from '../../shared/docker/api/bind-sources.ts';
import type { VolumeJson } from '../../shared/docker/api/engine.ts';
import type { ServiceSpecJson } from '../../shared/docker/api/service-spec.ts';
import { ShoalError } from '../../shared/errors.ts';
import { STACK_LABEL } from '../../shared/labels/names.ts';
import type { Engine } from '../engine/io/engine.ts';
import { mountsOf } from './bind-records.ts';

/** Returns the volumes that the services mount and the stack does not define. Nodes expand templates, so those are omitted. */
const externalVolumesOf = (services: readonly ServiceSpecJson[]) =>
  services
    .flatMap(mountsOf)
    .filter(({ Type, VolumeOptions: options }) => {
      const isDefined = options?.DriverConfig ?? options?.Labels?.[STACK_LABEL];
      return Type === 'volume' && isDefined === undefined;
    })
    .flatMap(({ Source }) => (Source && !Source.includes('{{') ? Source : []));

/**
 * Throws ShoalError `invalid-argument` if a new external volume exists on no node, because a task would start on an
 * empty volume of that name. Without the hosts permission, the nodes cannot be asked and nothing is checked.
 */
export async function checkExternalVolumes(
  engine: Pick<Engine, 'get'>,
  services: readonly ServiceSpecJson[],
  live: readonly ServiceSpecJson[],
  lookUp: (names: readonly string[]) => Promise<BindSourcesJson>,
): Promise<void> {
  const deployed = new Set(live.flatMap(mountsOf).map(({ Source }) => Source));
  const names = [...new Set(externalVolumesOf(services))].filter((name) => !deployed.has(name));
  if (names.length === 0) return;
  const { Nodes } = await lookUp(names);
  const absent = names.filter((name) => Nodes?.every(({ Sources }) => Sources[name] === 'missing'));
  if (absent.length === 0) return;
  // A cluster volume exists without being on a node.
  const { Volumes } = await engine.get<{ Volumes: VolumeJson[] }>('/volumes');
  const missing = absent.find((name) => !Volumes.some(({ Name }) => Name === name));
  if (missing === undefined) return;
  throw new ShoalError(
    'invalid-argument',
    `external volume "${missing}" not found on any node: create it with "docker volume create ${missing}", or remove "external"`,
  );
}
