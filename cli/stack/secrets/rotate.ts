import { changeSchedule } from '../../../shared/backups/schedule-change.ts';
import type { BackupJson } from '../../../shared/docker/api/backup.ts';
import type { ServiceSpecJson } from '../../../shared/docker/api/service-spec.ts';
import type { FileJson, ServiceJson } from '../../../shared/docker/api/swarm.ts';
import { labelSecrets, withLabelSecrets } from '../../../shared/model/secret/versions.ts';
import { fileVersion, originalName } from '../../../shared/project/resolve/file-version.ts';
import { isSettled } from '../../../shared/project/wait/order.ts';
import {
  isOpen,
  type ServiceState,
  type ServiceStates,
} from '../../../shared/project/wait/service-state.ts';
import { type Engine, EngineError } from '../../engine/io/engine.ts';
import { createOnce, repeat, type Update } from '../../follow/io/repeat.ts';
import { printLine, warn } from '../../output/io/output.ts';
import { updateService } from '../../service/io/change-service.ts';
import { changeTogether } from '../../service/io/change-together.ts';
import { confirmLosses } from '../../service/io/confirm-losses.ts';
import { type WatchOptions, watchServices } from '../../service/io/service-watch.ts';
import { replaceVolumeSecrets } from '../../volume/io/volume-update.ts';
import type { Consent } from '../ask/review.ts';
import { contentVersion } from './io/content-version.ts';
import {
  type FileKind,
  matchingVersion,
  obsoleteVersions,
  ownLabels,
  recordRotation,
  removeUnused,
} from './versions.ts';

/** Maximum length of a secret or config name. A version suffix adds a dot and ten digits. */
const MAX_NAME_LENGTH = 64;

/**
 * Rotates a secret or config. Creates a new version, updates the services to it, then the volumes and the
 * backup schedule, and removes the unused versions. The original name then also refers to the new content, for future
 * services. An interrupted rotation resumes when it is run again.
 */
export async function rotate(
  engine: Engine,
  kind: FileKind,
  given: string,
  data: Uint8Array,
  { yes, ...options }: Omit<WatchOptions, 'updated'> & Pick<Consent, 'yes'>,
): Promise<void> {
  const objects = await engine.get<FileJson[]>(`/${kind}s`);
  const known =
    objects.find(({ Spec }) => Spec.Name === given) ??
    objects.find((each) => originalName(each) === given);
  if (known === undefined) {
    throw new Error(`${kind} "${given}" not found: create it with "shoal ${kind} create"`);
  }
  if (known.Spec.Driver) {
    throw new Error(
      `cannot rotate secret ${given}, because its value comes from the driver ${known.Spec.Driver.Name}: change the value in the driver's store, then run "shoal service restart"`,
    );
  }
  const name = originalName(known);
  const template = known.Spec.Templating?.Name ?? '';
  const wanted = { kind, name, labels: ownLabels(known), template, data, isRotation: true };
  const version = await fileVersion(wanted, objects, contentVersion);
  const services = await engine.get<ServiceJson[]>('/services');
  const usedIds = (spec: ServiceSpecJson) => idsIn(spec, kind, objects);
  const isUsed = ({ ID }: FileJson) => services.some(({ Spec }) => usedIds(Spec).includes(ID));
  const found = await matchingVersion(engine, kind, version, name, isUsed);
  const own = found?.Spec.Name ?? `${name}.${version.version}`;
  if (own.length > MAX_NAME_LENGTH) {
    throw new Error(
      `cannot rotate ${kind} ${name}: the name with a version suffix would exceed ${MAX_NAME_LENGTH} characters`,
    );
  }
  const earlier = obsoleteVersions(version, name, found?.ID);
  const replaced = new Set(earlier.map(({ ID }) => ID));
  const users = services.filter(({ Spec }) => usedIds(Spec).some((each) => replaced.has(each)));
  const specs = users.map(({ Spec }) => Spec);
  const next = specs.map((spec) => withFile(spec, kind, replaced, { id: own, name: own }));
  await confirmLosses(engine, { yes }, specs, next);
  const create = (as: string) =>
    createOnce(() => engine.post<{ ID: string }>(`/${kind}s/create`, version.body(as)));
  if (found !== undefined) await recordRotation(engine, found, version.body(own));
  let id = found?.ID;
  if (id === undefined) {
    printLine(`Creating ${kind} ${own}`);
    const created = await create(own);
    id = (created ?? (await engine.get<FileJson>(`/${kind}s/${encodeURIComponent(own)}`))).ID;
  }
  const target = { id, name: own };
  await updateUsers(engine, users, options, {
    change: ({ Spec: spec }) =>
      withFile(
        kind === 'secret' ? withLabelsUsing(spec, earlier, own) : spec,
        kind,
        replaced,
        target,
      ),
    isApplied: (current) => !usedIds(current.Spec).some((each) => replaced.has(each)),
  });
  const updated = users.map(({ Spec }) => Spec.Name);
  if (kind === 'secret' && earlier.length > 0) {
    const volumes = await replaceVolumeSecrets(engine, replaced, own);
    updated.push(...volumes.map((volume) => `volume ${volume}`));
    if (await updateBackupSchedule(engine, earlier, own)) updated.push('the backup schedule');
  }
  const inUse = await removeUnused(engine, kind, earlier, name);
  const isIdle = updated.length === 0 && !services.some(({ Spec }) => usedIds(Spec).includes(id));
  if (isIdle && inUse.length > 0) {
    throw new Error(
      `cannot rotate ${kind} ${name}: ${inUse.join('; ')}. The new content is stored as ${own}`,
    );
  }
  for (const why of inUse) {
    warn(`cannot remove the previous version: ${why}`);
  }
  const left = await engine.get<FileJson[]>(`/${kind}s`);
  if (!left.some(({ Spec }) => Spec.Name === name)) {
    await create(name);
  }
  if (isIdle) {
    // No service uses the rotated secret or config, so keep only the copy that has no version suffix. Managers that
    // select configs by label would otherwise load the same content twice.
    const spare = left.filter(({ ID, Spec }) => ID === id && Spec.Name !== name);
    await removeUnused(engine, kind, spare);
  }
  printLine(
    updated.length === 0
      ? `No service was using a previous version of ${kind} ${name}`
      : `${kind} ${name} is now ${own} in ${updated.join(', ')}`,
  );
}

/** Updates each service as soon as its dependencies are ready, and then waits until all updates have completed. */
async function updateUsers(
  engine: Engine,
  users: readonly ServiceJson[],
  options: Omit<WatchOptions, 'updated'>,
  update: Update<ServiceJson>,
): Promise<void> {
  const watched = new Set<string>();
  // A service that was ready can still fail in its monitor period, so it stays watched.
  const watch = (isOver: (states: ServiceStates) => boolean) =>
    watchServices(engine, [...watched], { ...options, updated: watched }, isOver);
  await changeTogether(engine, users, {
    async begin({ ID, Spec }) {
      options.signal.throwIfAborted();
      printLine(`Updating service ${Spec.Name}`);
      await updateService(engine, ID, update);
      watched.add(Spec.Name);
    },
    async untilSomeFinish(active) {
      const readyIn = (states: ServiceStates) =>
        active.filter(({ Spec }) => {
          const state = states.get(Spec.Name);
          return state?.hasReadyTasks || state?.reached.healthy;
        });
      const hasFailed = (state: ServiceState) => state.failure !== undefined && isOpen(state);
      const states = await watch((all) => readyIn(all).length > 0 && !all.values().some(hasFailed));
      for (const [name, state] of states) if (!isOpen(state)) watched.delete(name);
      return readyIn(states);
    },
  });
  await watch((states) => isSettled(states, new Set()));
}

/** Replaces the earlier versions of a secret in the backup schedule. Returns false if the schedule uses none. */
async function updateBackupSchedule(
  engine: Engine,
  earlier: readonly FileJson[],
  name: string,
): Promise<boolean> {
  const path = '/cluster/backup-schedule';
  const schedule = await engine.get<Readonly<Record<string, unknown>>>(path).catch((error) => {
    // Not every user can read the schedule. The managers keep a secret that the schedule uses.
    if (error instanceof EngineError && error.status === 403) return undefined;
    throw error;
  });
  if (!schedule?.Target) return false;
  const fields = ['PassphraseSecret', 'CredentialsSecret', 'CASecret'].filter((field) =>
    earlier.some(({ Spec }) => Spec.Name === schedule[field]),
  );
  if (fields.length === 0) return false;
  printLine('Updating the backup schedule');
  const changes = Object.fromEntries(fields.map((field) => [field, name]));
  const api = {
    read: () => engine.getForUpdate<BackupJson>(path),
    write: (body: object) => engine.post(path, body),
  };
  await repeat(() => changeSchedule(api, changes));
  if (fields.includes('PassphraseSecret')) {
    warn(
      'the existing backups open only with the previous passphrase, which the cluster no longer stores. Keep it until they have expired, and run "shoal backup now" to get a backup with the new one',
    );
  }
  return true;
}

/** Returns the IDs of the secrets or configs that a service mounts, or that its HTTP routes and metric sources use. */
export function idsIn(
  { Labels, TaskTemplate }: ServiceSpecJson,
  kind: FileKind,
  objects: readonly FileJson[],
): readonly string[] {
  const { Secrets, Configs } = TaskTemplate.ContainerSpec ?? {};
  const references = kind === 'secret' ? Secrets : Configs;
  const ofLabels = kind === 'secret' ? labelSecrets(Labels ?? {}) : [];
  return [
    ...(references ?? []).map((each) => each.SecretID ?? each.ConfigID ?? ''),
    ...ofLabels.flatMap((name) => objects.find(({ Spec }) => Spec.Name === name)?.ID ?? []),
  ];
}

/** Returns a spec whose HTTP routes and metric sources use the secret `name` instead of the replaced ones. */
function withLabelsUsing(
  spec: ServiceSpecJson,
  replaced: readonly FileJson[],
  name: string,
): ServiceSpecJson {
  const rename = (secret: string) =>
    replaced.some(({ Spec }) => Spec.Name === secret) ? name : secret;
  return { ...spec, Labels: withLabelSecrets(spec.Labels ?? {}, rename) };
}

/**
 * Returns a spec that refers to the new version instead of the replaced ones. The file path in the tasks is unchanged.
 */
function withFile(
  spec: ServiceSpecJson,
  kind: FileKind,
  replaced: ReadonlySet<string>,
  { id, name }: Readonly<{ id: string; name: string }>,
): ServiceSpecJson {
  const { ContainerSpec } = spec.TaskTemplate;
  const [field, next] =
    kind === 'secret'
      ? (['Secrets', { SecretID: id, SecretName: name }] as const)
      : (['Configs', { ConfigID: id, ConfigName: name }] as const);
  const references = ContainerSpec?.[field]?.map((each) =>
    replaced.has(each.SecretID ?? each.ConfigID ?? '') ? { ...each, ...next } : each,
  );
  const container = { ...ContainerSpec, ...(references && { [field]: references }) };
  return { ...spec, TaskTemplate: { ...spec.TaskTemplate, ContainerSpec: container } };
}
