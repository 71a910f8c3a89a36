// Decides which password each database of a stack must have, and whether it is known to have it.

import {
  type Release,
  type Service,
  type ServiceSpec,
  type Task,
  TaskState,
} from '../../../shared/gen/shoal/v1/objects.ts';
import {
  type DatabaseAccount,
  DatabasePassword,
  type StackValues,
} from '../../../shared/gen/shoal/v1/releases.ts';
import { STACK_LABEL } from '../../../shared/labels/names.ts';
import { replicatedNameOf } from '../../../shared/model/volume/auto-replication.ts';
import { withKeptMounts } from '../../../shared/model/volume/kept-mounts.ts';
import { specOf } from '../../model/services/release-specs.ts';
import { isRunning } from '../../model/services/releases.ts';
import { objectsOf } from '../../model/services/stack-objects.ts';
import { valuesOf } from '../../model/services/stack-values.ts';
import type { ReadView } from '../../store/types.ts';
import { type Account, accountsOf } from './accounts.ts';

/** An account whose password is a stored value. */
export type Wanted = Readonly<{
  service: Service;
  account: Account;
  /** Undefined if Shoal has had no reason to change the password. */
  record: DatabasePassword | undefined;
  /** False if `record` is yet to be stored. */
  isRecorded: boolean;
  /** Whether the release in progress has yet to give the service this password. */
  isAhead: boolean;
  /** The passwords that the database can have now, the most likely first. */
  candidates: readonly string[];
}>;

const MAX_CANDIDATES = 50;

export function wantedPasswords(view: ReadView, stack: string): Wanted[] {
  const values = valuesOf(view, stack);
  if (values === undefined) return [];
  const release = view.byKey('release', 'stack', stack).find(isRunning);
  return objectsOf(view, 'service', stack).flatMap((service) => {
    const { spec } = service;
    const present = spec ? accountsOf(view, spec) : [];
    if (spec === undefined || present.length === 0) return [];
    const next = nextSpec(view, release, spec.name);
    const planned = next ? accountsOf(view, next) : [];
    const restoredAtMs = lastRestoreMs(view, service);
    return present.flatMap((now): Wanted | [] => {
      const account = planned.find(({ user }) => user === now.user) ?? now;
      const { user, password } = account;
      const names = namesOf(values, password);
      if (names.length === 0 || password.includes('\n')) return [];
      const stored = values.passwords.find((one) => one.service === spec.name && one.user === user);
      const isDue =
        restoredAtMs > (stored?.restoredAtMs ?? 0) ||
        (password !== (stored?.password ?? now.password) &&
          (stored?.state === 'pending' || names.some((name) => values.rotated.includes(name))));
      const pending = DatabasePassword.fromPartial({
        ...{ service: spec.name, user, password, state: 'pending' },
        restoredAtMs: Math.max(restoredAtMs, stored?.restoredAtMs ?? 0),
      });
      const earlier = variableHistory(values).filter(({ name }) => names.includes(name));
      const candidates = [password, now.password, ...earlier.map(({ value }) => value)];
      return {
        service,
        account,
        record: isDue ? pending : stored?.password === password ? stored : undefined,
        isRecorded: !isDue,
        isAhead: password !== now.password,
        candidates: [...new Set(candidates)].slice(0, MAX_CANDIDATES),
      };
    });
  });
}

/** Returns the accounts in the form in which clients receive them. */
export function databaseAccounts(view: ReadView, stack: string): DatabaseAccount[] {
  const { variables = {} } = valuesOf(view, stack) ?? {};
  return wantedPasswords(view, stack).map(({ service, account, record }) => ({
    service: service.spec?.name ?? '',
    user: account.user,
    variables: Object.keys(variables).filter((name) => variables[name] === account.password),
    state: record?.state ?? '',
    problem: record?.problem ?? '',
  }));
}

/** Returns `wait` while a release must not change a service, or the reason why its change of a password has failed. */
export function passwordObstacle(
  view: ReadView,
  stack: string,
): 'wait' | Readonly<{ service: string; message: string }> | undefined {
  if (!valuesOf(view, stack)?.rotated.length) return undefined;
  for (const { service, record, isRecorded, isAhead } of wantedPasswords(view, stack)) {
    if (!isAhead || record === undefined) continue;
    if (record.state === 'failed') {
      const message = `cannot change the password of user ${record.user} in ${record.service}: ${record.problem}`;
      return { service: record.service, message };
    }
    // A database that is not running gets the password once it runs, and may need this release for that.
    const isChanging = record.state === 'pending' && serversOf(view, service).length > 0;
    if (!isRecorded || isChanging) return 'wait';
  }
  return undefined;
}

/** Reports whether a change of a spec gives a database a password that Shoal changes in the database too. */
export function changesRotatedPassword(
  view: ReadView,
  from: ServiceSpec | undefined,
  to: ServiceSpec | undefined,
): boolean {
  const values = valuesOf(view, to?.labels[STACK_LABEL] ?? '');
  if (from === undefined || to === undefined || !values?.rotated.length) return false;
  const before = accountsOf(view, from);
  return accountsOf(view, to).some(
    ({ user, password }) =>
      before.some((one) => one.user === user && one.password !== password) &&
      namesOf(values, password).some((name) => values.rotated.includes(name)),
  );
}

/** Returns the tasks with a running container. A health check that logs in passes only after the change. */
export function serversOf(view: ReadView, { id }: Service): Task[] {
  return [...view.tasksOfService(id)].filter(
    ({ desiredState, status, preStart }) =>
      desiredState === TaskState.RUNNING &&
      preStart === undefined &&
      (status?.state === TaskState.STARTING || status?.state === TaskState.RUNNING) &&
      Boolean(status.container?.containerId),
  );
}

/** Reports whether a replica that should run is not among `servers`. Such a replica can have its own data. */
export function lacksReplica(view: ReadView, { id }: Service, servers: readonly Task[]): boolean {
  const replicaOf = ({ slot, nodeId }: Task) => slot || nodeId;
  const running = new Set(servers.map(replicaOf));
  return [...view.tasksOfService(id)].some(
    (task) =>
      task.desiredState <= TaskState.RUNNING &&
      task.preStart === undefined &&
      !running.has(replicaOf(task)),
  );
}

function nextSpec(view: ReadView, release: Release | undefined, name: string) {
  const entry = release?.services.find((one) => one.name === name);
  return entry?.action === 'update' && !entry.applied ? specOf(view, entry.specId) : undefined;
}

/** Returns the present and the former values of the variables, newest first. */
function variableHistory({ variables, former }: StackValues) {
  return [
    ...Object.entries(variables).map(([name, value]) => ({ name, value })),
    ...former
      .toReversed()
      .flatMap(({ name, value, isFile }) => (isFile ? [] : { name, value: value.toString() })),
  ];
}

function namesOf(values: StackValues, password: string): string[] {
  return variableHistory(values).flatMap(({ name, value }) => (value === password ? name : []));
}

/** Returns the start of the last replacement that has given one of the service's volumes other data, or 0. */
function lastRestoreMs(view: ReadView, { spec, keptMounts }: Service): number {
  const mounts = withKeptMounts(spec?.task, keptMounts?.mounts)?.container?.mounts ?? [];
  const names = mounts.map(({ source }) => replicatedNameOf(source));
  const restores = (view.cluster()?.volumeReplacements ?? []).filter(
    ({ phase, volumes }) =>
      phase === 'done' &&
      volumes.some(
        ({ volume, backup, fromVolume, isConversion }) =>
          names.includes(volume) && !isConversion && (backup !== '' || fromVolume !== ''),
      ),
  );
  return Math.max(0, ...restores.map(({ startedAtMs }) => startedAtMs));
}
