// Finds the databases that keep their data in the container.

import { isDatabaseImage } from '../../model/service/server-command.ts';
import { differencesOf } from './differences.ts';
import { absentFrom, type Transition, updatesOf } from './facts.ts';
import type { Finding } from './findings.ts';
import { isPersistent, placesOf } from './places.ts';
import { isJob, type ServiceView } from './service-view.ts';

/** Matches a command that starts the server. The entrypoints pass a command that starts with an option to the server. */
const SERVER_COMMAND =
  /^-|^\S+\.conf\b|\b((redis|valkey)-server|mysqld|mariadbd|mongod|influxd)\b|^(postgres|cassandra|couchdb|neo4j)\b/;

/** Names each database without a volume that a release creates, or whose tasks it can replace. */
export function databaseFindings(transition: Transition): Finding[] {
  const created = absentFrom(transition.after, transition.before).filter(lacksVolume);
  const updated = updatesOf(transition).filter(
    ({ before, after }) =>
      lacksVolume(after) &&
      differencesOf(before, after).some(({ setting }) => !['replicas', 'label'].includes(setting)),
  );
  return [
    ...created.map(
      ({ name, image }): Finding => ({ code: 'database-without-volume', service: name, image }),
    ),
    ...updated.map(
      ({ before, after }): Finding => ({
        code: lacksVolume(before) ? 'database-emptied' : 'database-without-volume',
        service: after.name,
        image: after.image,
      }),
    ),
  ];
}

/** A tmpfs, or Redis' option `--save ""`, shows that the user wants no persistence. */
function lacksVolume(service: ServiceView): boolean {
  const { image, args, mounts, replicas } = service;
  if (!isDatabaseImage(image) || isJob(service) || replicas === 0) return false;
  if (args.length > 0 && !SERVER_COMMAND.test(args.join(' '))) return false;
  const isCache =
    mounts.some(({ type }) => type === 'tmpfs') ||
    args.some((word, at) => word === '--save' && args[at + 1] === '');
  return !isCache && !placesOf(service).some(isPersistent);
}
