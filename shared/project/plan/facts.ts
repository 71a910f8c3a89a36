// The input of the plan. Every fact is optional, so that a caller supplies only those that it can know.

import type { Capacity, ServiceView } from './service-view.ts';

/** `unwritten` is a bind with only its shipped files, or an empty volume of an image. `missing` exists on no node. */
export type StorageState = 'written' | 'unwritten' | 'missing';

/** An earlier spec of a service, which someone has changed since. */
export type EarlierSpec = Readonly<{
  spec: ServiceView;
  /** The last release that has changed the service since. Absent if it was changed outside of a release. */
  changedBy?: Readonly<{ release: number; user: string }>;
}>;

/** A service that stays on its digest although its tag has moved, because of data or because of its pull policy. */
export type HeldImage = Readonly<{ service: string; image: string; heldBy: 'data' | 'policy' }>;

/** A copy of a local volume or a host path that a service uses, or returns to. `isExcluded` is set for a host path on a node that the service's next constraints exclude. */
type VolumeCopy = Readonly<{
  service: string;
  volume: string;
  nodeId: string;
  nodeName: string;
  isExcluded?: boolean;
}>;

/** An anonymous volume or the volume of an image that the slots of a service keep. `source` contains the slot's template. */
export type KeptVolume = Readonly<{
  service: string;
  source: string;
  target: string;
  isOfImage: boolean;
}>;

/** A directory with files that tasks have written outside their mounts. */
export type WrittenDirectory = Readonly<{ path: string; files: number; sizeBytes: number }>;

export type WrittenFiles = Readonly<{
  directories: readonly WrittenDirectory[];
  /** The mount points of the tasks' volumes, which are not searched. */
  volumes: readonly string[];
  /** Whether all files of all tasks were searched. */
  isComplete: boolean;
}>;

/** A check of the plan that has no result, so that the findings which it could have caused are missing. */
export type UncheckedFact = Readonly<
  { service: string; reason: string } & (
    | {
        check: 'written-files';
        /** Set if the user can neither complete the search nor save the files, for example because their node is down. */
        isUnavoidable?: true;
      }
    | { check: 'secret-files' | 'newer-image' }
    | { check: 'image-volumes' | 'next-image-volumes' }
    | { check: 'bind-conflicts'; source: string }
  )
>;

export type Facts = Readonly<{
  /** The facts that the caller has tried to read, without success. */
  unchecked?: readonly UncheckedFact[];
  /** The states of the volumes and host paths that `storageInQuestion` lists. One without a state counts as written. */
  storage?: ReadonlyMap<string, StorageState>;
  /** The `VOLUME` paths of the images that services run now, by service. `servicesWithNewVolumes` lists the services. */
  imageVolumes?: ReadonlyMap<string, readonly string[]>;
  /** The `VOLUME` paths of the images that services run afterwards, by service. `servicesWithVacatedPaths` lists the services. */
  nextImageVolumes?: ReadonlyMap<string, readonly string[]>;
  /** The volumes that the services keep now, although their specs do not name them. */
  keptVolumes?: readonly KeptVolume[];
  /** Whether every node keeps an anonymous volume to which a task has written. A node with version 0.7.0 deletes it. */
  keepsWrittenVolumes?: boolean;
  /** The services whose tasks have all stopped or failed to start. They have no files to lose. */
  stopped?: readonly string[];
  /** The files that the running tasks have written since they became ready, by service. `replacedServices` lists the services. */
  writtenFiles?: ReadonlyMap<string, WrittenFiles>;
  /** The result of `rotatedSecrets`. */
  rotatedSecrets?: ReadonlySet<string>;
  earlierSpecs?: readonly EarlierSpec[];
  /** The local volumes that the services to be created have used before they were removed. */
  formerVolumes?: readonly Readonly<{ service: string; volume: string }>[];
  /** The copies that `copiesInQuestion` lists, with each service's first copy first. Empty copies that no service would continue with are omitted. */
  volumeCopies?: readonly VolumeCopy[];
  /** The resources of the nodes. */
  capacities?: readonly Capacity[];
  /** The host paths that are on a file server. */
  remotePaths?: readonly string[];
  /** The autoscaled services that keep their present replica count. */
  keptCounts?: readonly string[];
  /** The env files of the last deployment from files, if it has recorded them, and those of this deployment. */
  envFiles?: Readonly<{
    before: readonly string[] | undefined;
    after: readonly string[];
    imported?: readonly string[];
  }>;
  /** The services that stay, although they are no longer in the files. */
  leftOver?: readonly string[];
  /** A profile that enables each service that the files have, but that no active profile selects. */
  inactiveProfiles?: ReadonlyMap<string, string>;
  /** The local volumes and host paths that the user is not allowed to mount, and so cannot copy from or to. */
  deniedSources?: readonly string[];
  /** Whether the user has passed `--keep-data`. */
  keepsData?: boolean | undefined;
  heldImages?: readonly HeldImage[];
  /** The unchanged services that the release runs again, such as jobs. */
  reruns?: readonly string[];
}>;

export type Transition = Readonly<{
  /** The services that exist now. */
  before: readonly ServiceView[];
  /** The services that exist after the release, including the unchanged ones. */
  after: readonly ServiceView[];
}>;

/** The two versions of a service that exists before and after a release. */
export type Update = Readonly<{ before: ServiceView; after: ServiceView }>;

export function updatesOf({ before, after }: Transition): Update[] {
  const old = new Map(before.map((service) => [service.name, service]));
  return after.flatMap((service) => {
    const was = old.get(service.name);
    return was === undefined ? [] : { before: was, after: service };
  });
}

/** Returns the services that have no namesake in `others`. */
export function absentFrom(
  services: readonly ServiceView[],
  others: readonly ServiceView[],
): ServiceView[] {
  const names = new Set(others.map(({ name }) => name));
  return services.filter(({ name }) => !names.has(name));
}
