// Adapts a recorded spec to the present cluster, so that a rollback can apply it.

import {
  Config,
  type ConfigReference,
  Network,
  type NetworkAttachmentConfig,
  type Secret,
  type Service,
  type ServiceSpec,
} from '../../../shared/gen/shoal/v1/objects.ts';
import { newId } from '../../../shared/ids.ts';
import {
  EVENT_SINK_LABEL,
  SHIPPED_LABEL,
  SIGN_IN_LABEL,
  STACK_LABEL,
  SUPERSEDED_LABEL,
  VERSION_OF_LABEL,
} from '../../../shared/labels/names.ts';
import { sameValue } from '../../../shared/model/equal.ts';
import {
  secretNamesOf,
  withLabelSecrets,
  withoutVersion,
} from '../../../shared/model/secret/versions.ts';
import { withStoredTask } from '../../../shared/model/service/task-defaults.ts';
import { createFile } from '../../api/control/files.ts';
import { createNetwork } from '../../api/control/networks/networks.ts';
import { inheritedLogin } from '../../api/control/services/registry-login.ts';
import { sameTaskSpec } from '../../model/services/spec-change.ts';
import { labelFilterKey } from '../../store/indexes.ts';
import { toStoreObject } from '../../store/tables.ts';
import type { ReadView, Tables } from '../../store/types.ts';
import { type Actor, authorize, type Draft } from './changes.ts';
import { objectsOf } from './history.ts';
import { copyRecordId } from './record.ts';
import { usableNodes } from './rollback-checks.ts';
import { regainedSources } from './sources.ts';

export type RestoreContext = Readonly<{
  files: Draft;
  actor: Actor;
  stack: string;
  live: Service | undefined;
  isUndo: boolean;
  /** Set if the secrets return to their recorded versions, as far as these exist. */
  revertsSecrets?: boolean | undefined;
}>;

/** A name has at most 64 characters, and a suffix adds a dot and ten characters. */
const MAX_BASE_NAME = 53;
/** A copy of a config is neither a setting of the cluster nor due for removal. */
const DROPPED_LABELS = [EVENT_SINK_LABEL, SIGN_IN_LABEL, SUPERSEDED_LABEL];

/** Returns the spec that a rollback applies, with a warning for each part that does not return. `rotated` names the secrets among them. */
export async function restoredSpec(
  recorded: ServiceSpec,
  context: RestoreContext,
): Promise<Readonly<{ spec: ServiceSpec; warnings: readonly string[]; rotated: string[] }>> {
  const { files, live, isUndo } = context;
  const { store } = files;
  const { task } = recorded;
  if (task?.container === undefined) return { spec: recorded, warnings: [], rotated: [] };
  const rotated = new Set<string>();
  const versionOf = (name: string, stored: Secret | undefined) => {
    if (SHIPPED_LABEL in (stored?.spec?.labels ?? {})) return stored;
    if (stored && context.revertsSecrets) return stored;
    const { used, current } = versionsFor(context, name, stored);
    // A version that no service has received is not a rotation.
    if (stored && isUndo && used === undefined) return stored;
    if (current !== undefined && current !== stored) rotated.add(withoutVersion(name));
    return current;
  };
  const secrets = task.container.secrets.map((reference) => {
    const next = versionOf(reference.secretName, store.get('secret', reference.secretId));
    return next?.spec ? { ...reference, secretId: next.id, secretName: next.spec.name } : reference;
  });
  const labels = withLabelSecrets(
    recorded.labels,
    (name) => versionOf(name, store.byName('secret', name))?.spec?.name ?? name,
  );
  const warnings = [...rotated].map(
    (name) => `secret ${name} was rotated, and keeps its current content`,
  );
  const configs: ConfigReference[] = [];
  for (const reference of task.container.configs)
    configs.push(await restoredConfig(reference, context));
  const networks: NetworkAttachmentConfig[] = [];
  for (const attachment of task.networks)
    networks.push({ ...attachment, target: await restoredNetwork(attachment.target, context) });

  const present = live?.spec?.task;
  let { placement } = task;
  const constraints = present?.placement?.constraints ?? [];
  // On another node, the path of an earlier bind has other data.
  const regainsBind = regainedSources(live?.spec, recorded).some((one) => one.startsWith('/'));
  if (
    placement &&
    present &&
    !regainsBind &&
    usableNodes(store, placement.constraints).length === 0 &&
    usableNodes(store, constraints).length > 0
  ) {
    placement = { ...placement, constraints };
    warnings.push(
      'no available node meets the earlier placement constraints, so the current ones are kept',
    );
  }
  // The recorded credentials can have expired.
  const registryAuth =
    inheritedLogin(present?.container, task.container.image, true) || task.container.registryAuth;
  const container = { ...task.container, secrets, configs, registryAuth };
  const restored = { ...task, container, networks, placement };
  // Tasks that differ only by a forced restart, or by default values that an update has spelled out, keep running.
  const restarted =
    present && withStoredTask({ ...restored, forceUpdate: present.forceUpdate }, present);
  const isSame = restarted && sameTaskSpec({ ...restarted, placement: present.placement }, present);
  const spec = { ...recorded, labels, task: isSame ? restarted : restored };
  return { spec, warnings, rotated: [...rotated] };
}

/**
 * Returns the version of a secret that the service or else its stack uses, and the one that is current. An unused version
 * can be left from a failed release, so it is current only if the stack uses none.
 */
function versionsFor(
  { files: { store }, stack, live }: RestoreContext,
  name: string,
  stored: Secret | undefined,
): Readonly<Record<'used' | 'current', Secret | undefined>> {
  const original = stored ? (stored.spec?.labels[VERSION_OF_LABEL] ?? name) : withoutVersion(name);
  const versions = versionsOf(store, 'secret', original);
  const usedBy = (services: readonly Service[]) => {
    const names = services.flatMap(({ spec }) => (spec ? secretNamesOf(spec) : []));
    return versions.filter(({ spec }) => names.includes(spec?.name ?? ''));
  };
  const own = usedBy(live ? [live] : []);
  const used =
    own.find((version) => version === stored) ??
    own[0] ??
    usedBy(objectsOf(store, 'service', stack))[0];
  return { used, current: used ?? versions[0] ?? store.byName('secret', name) };
}

/** Returns the versions of a secret or config, newest first. */
export function versionsOf<K extends 'secret' | 'config'>(
  view: ReadView,
  table: K,
  name: string,
): Tables[K][] {
  const first = view.byName(table, name);
  const later = view.byKey(table, 'label', labelFilterKey(`${VERSION_OF_LABEL}=${name}`));
  const createdAtMs = ({ meta }: Tables[K]) => meta?.createdAtMs ?? 0;
  return [...later, ...(first ? [first] : [])].sort(
    (a, b) => createdAtMs(b) - createdAtMs(a) || (a.id < b.id ? -1 : 1),
  );
}

/** Returns a reference to a config with the recorded content, and creates that config if it no longer exists. */
async function restoredConfig(
  reference: ConfigReference,
  { files, actor, stack }: RestoreContext,
): Promise<ConfigReference> {
  const { store } = files;
  const recorded = store.get('releaseSpec', copyRecordId(stack, reference.configId))?.config;
  if (store.get('config', reference.configId) || recorded === undefined) return reference;
  const original = recorded.labels[VERSION_OF_LABEL] ?? recorded.name;
  const same = versionsOf(store, 'config', original).find(
    ({ spec }) => spec?.templating === recorded.templating && sameValue(spec.data, recorded.data),
  );
  if (same?.spec) return { ...reference, configId: same.id, configName: same.spec.name };
  const name = store.byName('config', recorded.name)
    ? `${original.slice(0, MAX_BASE_NAME)}.${newId(files.random).slice(-10)}`
    : recorded.name;
  const own = Object.entries(recorded.labels).filter(([key]) => !DROPPED_LABELS.includes(key));
  const labels = {
    ...Object.fromEntries(own),
    ...(name !== original && { [VERSION_OF_LABEL]: original }),
  };
  const spec = { ...recorded, name, labels };
  authorize(files, actor, undefined, toStoreObject('config', { ...Config.create(), spec }));
  return { ...reference, configId: await createFile(files, 'config', spec), configName: name };
}

/**
 * Returns the id of the network that takes the place of a recorded one. That is the network with the same name, which is
 * created again if it belonged to the stack. Returns the name if there is none, so that the refusal includes it.
 */
async function restoredNetwork(
  id: string,
  { files, actor, stack }: RestoreContext,
): Promise<string> {
  const { store } = files;
  const spec = store.get('releaseSpec', copyRecordId(stack, id))?.network;
  if (store.get('network', id) || spec === undefined) return id;
  const namesake = store.byName('network', spec.name);
  if (namesake !== undefined) return namesake.id;
  if (spec.labels[STACK_LABEL] !== stack) return spec.name;
  authorize(files, actor, undefined, toStoreObject('network', { ...Network.create(), spec }));
  return createNetwork(files, spec);
}
