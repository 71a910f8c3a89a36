import type { FileJson, ServiceJson } from '../../../shared/docker/api/swarm.ts';
import {
  EVENT_SINK_LABEL,
  ROTATED_LABEL,
  SIGN_IN_LABEL,
  SUPERSEDED_LABEL,
  VERSION_LABEL,
  VERSION_OF_LABEL,
} from '../../../shared/labels/names.ts';
import { sameValue } from '../../../shared/model/equal.ts';
import type { FileVersion } from '../../../shared/project/resolve/file-version.ts';
import type { FileBody } from '../../../shared/project/steps/steps.ts';
import { type Engine, EngineError } from '../../engine/io/engine.ts';
import { repeat, updateOnce } from '../../follow/io/repeat.ts';

export type FileKind = 'secret' | 'config';

/** Returns the user-defined labels of an object, without the versioning labels. */
export function ownLabels({ Spec }: Pick<FileJson, 'Spec'>): Readonly<Record<string, string>> {
  const {
    [VERSION_LABEL]: _version,
    [VERSION_OF_LABEL]: _first,
    [SUPERSEDED_LABEL]: _superseded,
    [ROTATED_LABEL]: _rotated,
    ...labels
  } = Spec.Labels ?? {};
  return labels;
}

/**
 * Returns an existing object with the desired content, preferring one that is in use. Returns undefined if a new object
 * must be created.
 */
export async function matchingVersion(
  engine: Engine,
  kind: FileKind,
  { found, others, isUnknown, body }: FileVersion,
  name: string,
  isUsed: (object: FileJson) => boolean,
): Promise<FileJson | undefined> {
  const known = found.find(isUsed) ?? found[0];
  if (known !== undefined || !isUnknown) return known;
  const first = others.find(({ Spec }) => Spec.Name === name);
  return first && (await hasContent(engine, kind, first, body(name))) ? first : undefined;
}

/**
 * Returns the obsolete versions of a secret or config. Every version is obsolete except the object whose ID is
 * `present`, and an object that has both the original name and the desired content.
 */
export function obsoleteVersions(
  { found, others }: FileVersion,
  name: string,
  present: string | undefined,
): readonly FileJson[] {
  const doubles = found.filter(({ Spec }) => Spec.Name !== name);
  return [...others, ...doubles].filter(({ ID }) => ID !== present);
}

/**
 * Reports whether a secret that another client created has the desired content. The check is an update, which the
 * managers accept only if the data is unchanged. On success, the update also adds the version label.
 */
async function hasContent(
  engine: Engine,
  kind: FileKind,
  { ID, Spec }: FileJson,
  body: FileBody,
): Promise<boolean> {
  if (Spec.Driver && !sameValue(ownLabels({ Spec }), ownLabels({ Spec: body }))) return false;
  try {
    const Labels = { ...Spec.Labels, ...body.Labels };
    const change = () => ({ ...body, Name: Spec.Name, Labels });
    await updateOnce(engine, `/${kind}s/${ID}`, { change });
    return true;
  } catch (error) {
    if (error instanceof EngineError && error.status === 400) return false;
    throw error;
  }
}

/** Gives an existing version the list of rotated versions that a new object would get with `body`. */
export async function recordRotation(
  engine: Engine,
  { ID, Spec }: FileJson,
  body: FileBody,
): Promise<void> {
  const rotated = body.Labels[ROTATED_LABEL];
  if (rotated === undefined || rotated === Spec.Labels?.[ROTATED_LABEL]) return;
  const Labels = { ...Spec.Labels, ...body.Labels };
  await updateOnce(engine, `/secrets/${ID}`, { change: () => ({ ...Spec, Labels }) });
}

/**
 * Removes the objects that no service uses. Returns the daemon's error messages for the objects that are still in use.
 *
 * A config that a service's previous spec names is kept for a rollback, and the managers remove it later. `freedName`
 * is a name that must become available even so.
 */
export async function removeUnused(
  engine: Engine,
  kind: FileKind,
  objects: readonly FileJson[],
  freedName?: string,
): Promise<readonly string[]> {
  const used: string[] = [];
  const needed =
    kind === 'config' && objects.length > 0 ? await rollbackConfigs(engine) : new Set();
  for (const object of objects) {
    const { ID, Spec } = object;
    const labels = Spec.Labels ?? {};
    // The managers apply a config with one of these labels for as long as it exists.
    const isSetting = EVENT_SINK_LABEL in labels || SIGN_IN_LABEL in labels;
    const isNeeded = !isSetting && (needed.has(ID) || needed.has(labels[SUPERSEDED_LABEL]));
    try {
      if (isNeeded && Spec.Name !== freedName) {
        await markSuperseded(engine, object);
        continue;
      }
      if (isNeeded) await copySuperseded(engine, object);
      await engine.remove(`/${kind}s/${ID}`).catch((error: unknown) => {
        // Like Docker, the managers respond with 400 if the object is in use.
        if (!(error instanceof EngineError && error.status === 400)) throw error;
        used.push(error.message);
      });
    } catch (error) {
      if (!(error instanceof EngineError)) throw error;
      // A 404 means that another client has already removed the object.
      if (error.status !== 404)
        throw new Error(`${kind} ${Spec.Name}: ${error.message}`, { cause: error });
    }
  }
  return used;
}

/** Returns the IDs of the configs that the previous spec of a service names, and that no current spec names. */
async function rollbackConfigs(engine: Engine): Promise<ReadonlySet<string | undefined>> {
  const services = await engine.get<ServiceJson[]>('/services');
  const idsOf = (key: 'Spec' | 'PreviousSpec') =>
    new Set(
      services
        .flatMap((service) => service[key]?.TaskTemplate.ContainerSpec?.Configs ?? [])
        .flatMap(({ ConfigID }) => ConfigID ?? []),
    );
  const current = idsOf('Spec');
  return new Set([...idsOf('PreviousSpec')].filter((id) => !current.has(id)));
}

async function markSuperseded(engine: Engine, { ID, Spec }: FileJson): Promise<void> {
  if (Spec.Labels?.[SUPERSEDED_LABEL] !== undefined) return;
  const Labels = { ...Spec.Labels, [SUPERSEDED_LABEL]: ID };
  await updateOnce(engine, `/configs/${ID}`, { change: () => ({ ...Spec, Labels }) });
}

/** Stores a config's content under another name, because a config cannot be renamed. A rollback finds it by its label. */
async function copySuperseded(engine: Engine, { ID, Spec }: FileJson): Promise<void> {
  const Name = `${Spec.Name}.${ID.slice(-10)}`;
  const Labels = { ...Spec.Labels, [VERSION_OF_LABEL]: Spec.Name, [SUPERSEDED_LABEL]: ID };
  await repeat(() => engine.post('/configs/create', { ...Spec, Name, Labels })).catch(
    (error: unknown) => {
      // An interrupted rotation may have created the copy.
      if (!(error instanceof EngineError && error.status === 409)) throw error;
    },
  );
}
