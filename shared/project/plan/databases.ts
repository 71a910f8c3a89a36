// Finds the databases that keep their data in the container.

import { POSTGRES } from '../../model/service/databases.ts';
import { startsDatabase } from '../../model/service/server-command.ts';
import { hasCacheVolumes } from '../../model/volume/classify.ts';
import {
  databaseKindOf,
  databaseOfView,
  dataDirectoryOf,
  postgresMajorOf,
} from './database-kinds.ts';
import { replacesTasks } from './differences.ts';
import { absentFrom, type Facts, type Transition, updatesOf } from './facts.ts';
import type { Finding } from './findings.ts';
import { isPersistent, placeAt, placesOf } from './places.ts';
import { isJob, type ServiceView } from './service-view.ts';

export function startsServer(service: ServiceView): boolean {
  const { image, args } = service;
  return startsDatabase({ image, command: [], args }, databaseOfView(service));
}

/** Names each database without a volume for its data that a release creates, or whose tasks it can replace. */
export function databaseFindings(transition: Transition, { stopped = [] }: Facts): Finding[] {
  const changed = [
    ...absentFrom(transition.after, transition.before).map((after) => ({
      before: undefined,
      after,
    })),
    ...updatesOf(transition).filter(({ before, after }) => replacesTasks(before, after)),
  ];
  return changed.flatMap(({ before, after }): Finding[] => {
    const { name: service, image } = after;
    const major = outdatedMountVersion(after);
    if (major !== undefined) return [{ code: 'postgres-mount-outdated', service, major }];
    const isRunning = before !== undefined && !stopped.includes(service);
    if (lacksVolume(after)) {
      if (isRunning && lacksVolume(before)) return [{ code: 'database-emptied', service, image }];
      const isKept = (after.replicas ?? 0) > 1 && !hasCacheVolumes(after.labels);
      return [{ code: 'database-without-volume', service, image, ...(isKept && { isKept }) }];
    }
    const old = before && settingOutsideVolumes(before);
    const setting = old ?? settingOutsideVolumes(after);
    return setting === undefined
      ? []
      : [
          {
            code: 'database-outside-volume',
            service,
            setting,
            isEmptied: isRunning && old !== undefined,
          },
        ];
  });
}

/** Returns the major version of a PostgreSQL server that has a mount at the directory which only earlier versions use. */
function outdatedMountVersion(service: ServiceView): number | undefined {
  const kind = databaseKindOf(service);
  if (kind !== POSTGRES || isJob(service) || !startsServer(service)) return undefined;
  const { setting, path } = dataDirectoryOf(service, kind);
  const old = kind.layout.directory;
  const isUnused = setting === undefined && path !== old;
  const isMounted = service.mounts.some(({ target, isOfImage }) => target === old && !isOfImage);
  return isUnused && isMounted ? postgresMajorOf(service) : undefined;
}

/** Returns the setting that selects a data directory in the container itself. */
function settingOutsideVolumes(service: ServiceView): string | undefined {
  const kind = databaseKindOf(service);
  if (!kind || isJob(service) || service.replicas === 0 || !startsServer(service)) return undefined;
  const { setting, path } = dataDirectoryOf(service, kind);
  return path !== undefined && placeAt(service, path, 1) === undefined ? setting : undefined;
}

/** A tmpfs, or Redis' option `--save ""`, shows that the user wants no persistence. */
function lacksVolume(service: ServiceView): boolean {
  const { args, mounts, replicas } = service;
  if (!databaseOfView(service) || isJob(service) || replicas === 0) return false;
  if (!startsServer(service)) return false;
  const isCache =
    mounts.some(({ type }) => type === 'tmpfs') ||
    args.some((word, at) => word === '--save' && args[at + 1] === '');
  return !isCache && !placesOf(service).some(isPersistent);
}
