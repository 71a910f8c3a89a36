import { retryConflicts } from '../../../shared/async/retry-conflicts.ts';
import type { ClusterVolumeSpecJson } from '../../../shared/docker/api/cluster-volume.ts';
import type { StringMap } from '../../../shared/docker/api/common.ts';
import type { VolumeJson } from '../../../shared/docker/api/engine.ts';
import type { Engine } from '../../engine/io/engine.ts';
import { repeat } from '../../follow/io/repeat.ts';
import { printLine } from '../../output/io/output.ts';
import { clusterPartOf, volumePath } from './volume-progress.ts';

/** The body of `PUT /volumes/{name}`. */
type VolumeUpdate = Readonly<{
  Spec?: Readonly<{ Availability: string }>;
  Labels?: StringMap;
  Secrets?: ClusterVolumeSpecJson['Secrets'];
}>;

/** Updates a cluster volume, and returns its new state. */
export async function updateVolume(
  engine: Engine,
  name: string,
  change: (volume: VolumeJson) => VolumeUpdate,
): Promise<VolumeJson> {
  const read = () => engine.get<VolumeJson>(volumePath(name));
  let sentVersion: number | undefined;
  const update = async () => {
    sentVersion = undefined;
    const volume = await read();
    const { ID, Version } = clusterPartOf(volume);
    sentVersion = Version.Index;
    await engine.put(`${volumePath(ID)}?version=${sentVersion}`, change(volume));
  };
  // The leader records progress in a volume, so its version can change between a read and a write.
  const isConflict = async () =>
    sentVersion !== undefined && clusterPartOf(await read()).Version.Index !== sentVersion;
  await repeat(() => retryConflicts(update, { isConflict }));
  return read();
}

/** Gives the secret `name` to every cluster volume that uses one of the `replaced` secrets. Returns their names. */
export async function replaceVolumeSecrets(
  engine: Engine,
  replaced: ReadonlySet<string>,
  name: string,
): Promise<string[]> {
  if (replaced.size === 0) return [];
  const secretsOf = (volume: VolumeJson) => volume.ClusterVolume?.Spec.Secrets ?? [];
  const isOutdated = (volume: VolumeJson) =>
    secretsOf(volume).some(({ Secret }) => replaced.has(Secret));
  const { Volumes } = await engine.get<{ Volumes: VolumeJson[] }>('/volumes');
  const users = Volumes.filter(isOutdated);
  for (const user of users) {
    printLine(`Updating volume ${user.Name}`);
    await updateVolume(engine, clusterPartOf(user).ID, (volume) => ({
      Secrets: secretsOf(volume).map(({ Key, Secret }) => ({
        Key,
        Secret: replaced.has(Secret) ? name : Secret,
      })),
    }));
  }
  return users.map(({ Name }) => Name);
}
