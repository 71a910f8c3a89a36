// Finds the changed settings with which a database does not find its data, and those that it ignores once it has data.

import { sameValue } from '../../model/equal.ts';
import { RABBITMQ, REDIS, SCRIPT_DIRECTORY } from '../../model/service/databases.ts';
import { hostnamePrefix } from '../../model/service/hostname.ts';
import { isWithin } from '../../model/volume/bind-paths.ts';
import { absolutePath } from '../compose/paths.ts';
import { type DatabaseKind, databaseKindOf, dataDirectoryOf, settingOf } from './database-kinds.ts';
import { startsServer } from './databases.ts';
import { absentFrom, type Facts, type Transition, type Update, updatesOf } from './facts.ts';
import type { Finding } from './findings.ts';
import { holdsData, isSame, type Place, placeAt, placeOf } from './places.ts';
import { isJob, type ServiceView, variablesOf } from './service-view.ts';

export function databaseSettingFindings(transition: Transition, facts: Facts): Finding[] {
  return [...updatesOf(transition), ...successions(transition, facts)].flatMap((update) => {
    const { before, after } = update;
    const kind = databaseKindOf(after);
    if (kind === undefined || kind !== databaseKindOf(before) || isJob(after)) return [];
    const now = dataOf(before, kind);
    if (now === undefined) return [];
    // A running Redis can have keys that it first writes to its volume when it stops.
    const hasUnsavedKeys =
      kind === REDIS &&
      facts.storage?.get(now.storage.name) === 'unwritten' &&
      !facts.stopped?.includes(before.name);
    return hasUnsavedKeys || holdsData(now, facts) ? changedSettings(update, kind, now, facts) : [];
  });
}

/** Pairs each new database with the service that has left the files and has had the same data, as after a rename. */
function successions({ before, after }: Transition, { leftOver = [] }: Facts): Update[] {
  const formers = [
    ...absentFrom(before, after),
    ...before.filter(({ name }) => leftOver.includes(name)),
  ];
  return absentFrom(after, before).flatMap((service) => {
    const kind = databaseKindOf(service);
    const next = kind && dataOf(service, kind);
    const former = formers.find((one) => {
      const now = kind && dataOf(one, kind);
      return now && next && now.storage.name === next.storage.name;
    });
    return former ? { before: former, after: service } : [];
  });
}

function dataOf(service: ServiceView, kind: DatabaseKind): Place | undefined {
  const { path } = dataDirectoryOf(service, kind);
  return path === undefined ? undefined : placeAt(service, path, 1);
}

function changedSettings(update: Update, kind: DatabaseKind, now: Place, facts: Facts): Finding[] {
  const { before, after } = update;
  // The path below the mount is the value of a variable, which a finding must not show.
  const fields = { service: after.name, data: placeOf(before, now.mount, 1).storage };
  const [from, to] = [dataDirectoryOf(before, kind), dataDirectoryOf(after, kind)];
  const next = dataOf(after, kind);
  if (to.path === undefined) return [];
  if (next === undefined || !isSame(now, next)) {
    // Other findings cover a changed mount and a changed image.
    const setting = to.setting ?? from.setting;
    const isMoved = setting !== undefined && from.path !== to.path && startsServer(after);
    return isMoved ? [{ code: 'database-relocated', ...fields, setting }] : [];
  }
  if (kind === RABBITMQ && nodeNameOf(before) !== nodeNameOf(after)) {
    const variables = ['RABBITMQ_MNESIA_DIR', 'RABBITMQ_NODENAME'];
    const isByHost = variables.every((one) => settingOf(before, one) === settingOf(after, one));
    const hostname = hostnameOf(before);
    return isByHost
      ? [{ code: 'database-renamed', ...fields, hostname }]
      : [{ code: 'database-relocated', ...fields, setting: 'RABBITMQ_NODENAME' }];
  }
  if (!startsServer(after)) return [];
  if (kind === REDIS) return changedRedisFile(update, fields);
  // The first start may have failed, for example because the password was missing.
  if (facts.stopped?.includes(before.name)) return [];
  const variables = changedVariables(update, kind);
  const hasScripts = kind.layout.runsScripts === true && hasNewScripts(update);
  return variables.length > 0 || hasScripts
    ? [{ code: 'initialization-skipped', ...fields, variables, hasScripts }]
    : [];
}

const hostnameOf = ({ name, hostname }: ServiceView) => hostname || `${hostnamePrefix(name)}-1`;

/** RabbitMQ keeps its data in a directory that is named after its node. */
function nodeNameOf(service: ServiceView): string {
  const name = settingOf(service, 'RABBITMQ_NODENAME') ?? 'rabbit';
  return name.includes('@') ? name : `${name}@${hostnameOf(service)}`;
}

/** With `appendonly`, Redis loads only its append-only file. Without it, Redis loads only its snapshot. */
function changedRedisFile(
  { before, after }: Update,
  fields: Pick<Finding<'database-relocated'>, 'service' | 'data'>,
): Finding[] {
  const appends = (service: ServiceView) => settingOf(service, '--appendonly') === 'yes';
  // A configuration file can have any of these settings.
  const hasFile = (service: ServiceView) => /\.conf\b/.test(service.args.join(' '));
  const relocated = (setting: string): Finding[] => [
    { code: 'database-relocated', ...fields, setting },
  ];
  if (appends(after) && !appends(before)) return [{ code: 'snapshot-ignored', ...fields }];
  if (appends(before) && !appends(after))
    return settingOf(before, '--save') === '' && !hasFile(after) ? relocated('--appendonly') : [];
  const [setting, usual] = appends(after)
    ? ['--appendfilename', 'appendonly.aof']
    : ['--dbfilename', 'dump.rdb'];
  const [old, next] = [before, after].map((one) => settingOf(one, setting) ?? usual);
  return old === next ? [] : relocated(setting);
}

/** Returns the variables of the first start that get a new value, or that name a secret with a new value. */
function changedVariables(
  { before, after }: Update,
  { layout: { initial } }: DatabaseKind,
): string[] {
  // MariaDB accepts both prefixes.
  const valuesOf = (service: ServiceView) =>
    new Map(
      [...variablesOf(service)]
        .filter(([name, value]) => value !== '' && initial?.test(name))
        .map(([name, value]) => {
          const secret = service.secrets.find(
            ({ target }) =>
              name.endsWith('_FILE') && absolutePath('/run/secrets', target) === value,
          );
          return [name.replace(/^MARIADB_/, 'MYSQL_'), { name, value: secret?.name ?? value }];
        }),
    );
  const [old, next] = [valuesOf(before), valuesOf(after)];
  // A value that moves between a variable and a file cannot be compared.
  const isMoved = (key: string) => old.has(`${key}_FILE`) || old.has(key.replace(/_FILE$/, ''));
  const changed = [...next].flatMap(([key, { name, value }]) =>
    (old.has(key) ? old.get(key)?.value === value : isMoved(key)) ? [] : name,
  );
  // The method stays in pg_hba.conf, so a server that has trusted every client continues to do so.
  const method = 'POSTGRES_HOST_AUTH_METHOD';
  return old.has(method) && !next.has(method) ? [...changed, method] : changed;
}

function hasNewScripts({ before, after }: Update): boolean {
  const scriptsOf = ({ secrets, configs, mounts }: ServiceView) =>
    [...secrets, ...configs, ...mounts.map(({ source, target }) => ({ name: source, target }))]
      .filter(({ target }) => isWithin(SCRIPT_DIRECTORY, target))
      .map(({ name, target }) => [name, target]);
  const old = scriptsOf(before);
  return scriptsOf(after).some((script) => !old.some((other) => sameValue(script, other)));
}
