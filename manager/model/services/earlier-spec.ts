import type {
  ConfigReference,
  Secret,
  SecretReference,
  Service,
  ServiceSpec,
} from '../../../shared/gen/shoal/v1/objects.ts';
import { SUPERSEDED_LABEL, VERSION_LABEL, VERSION_OF_LABEL } from '../../../shared/labels/names.ts';
import {
  secretNamesOf,
  withLabelSecrets,
  withoutVersion,
} from '../../../shared/model/secret/versions.ts';
import type { ReadView } from '../../store/types.ts';

/** Returns the spec that a rollback applies. */
export function rollbackSpec(view: ReadView, service: Service): ServiceSpec | undefined {
  return service.previousSpec && withPresentFiles(view, service, service.previousSpec);
}

/**
 * Returns an earlier spec of a service with the references that a rotation has broken repaired.
 * A config returns to its previous content. A secret keeps its current content, because a rotation deletes
 * the previous one.
 */
export function withPresentFiles(
  view: ReadView,
  service: Service,
  earlier: ServiceSpec,
): ServiceSpec {
  const { task } = earlier;
  if (task?.container === undefined) return earlier;
  const successorOf = (name: string) => currentVersion(view, service, name);
  const secrets = task.container.secrets.map((reference): SecretReference => {
    const next = view.get('secret', reference.secretId) ?? successorOf(reference.secretName);
    return next?.spec ? { ...reference, secretId: next.id, secretName: next.spec.name } : reference;
  });
  const configs = task.container.configs.map((reference) => keptConfig(view, reference));
  const labels = withLabelSecrets(
    earlier.labels,
    (name) => (view.byName('secret', name) ?? successorOf(name))?.spec?.name ?? name,
  );
  const container = { ...task.container, secrets, configs };
  return { ...earlier, labels, task: { ...task, container } };
}

/** Returns the version of a deleted secret that the service uses now, or else the one that a rotation created. */
function currentVersion(view: ReadView, { spec }: Service, deleted: string): Secret | undefined {
  const name = withoutVersion(deleted);
  const used = (spec === undefined ? [] : secretNamesOf(spec))
    .map((each) => view.byName('secret', each))
    .find((each) => (each?.spec?.labels[VERSION_OF_LABEL] ?? each?.spec?.name) === name);
  const rotated = view.byName('secret', name);
  return used ?? (rotated?.spec?.labels[VERSION_LABEL] === undefined ? undefined : rotated);
}

/**
 * Replaces a reference to a deleted config with one to the copy that its rotation kept. The copy must be marked as a
 * version of that config, which requires the permission to change the config.
 */
function keptConfig(view: ReadView, reference: ConfigReference): ConfigReference {
  const { configId, configName } = reference;
  if (view.get('config', configId) !== undefined) return reference;
  const copy = view
    .byKey('config', 'label', `${SUPERSEDED_LABEL}=${configId}`)
    .find(({ spec }) => spec?.labels[VERSION_OF_LABEL] === configName);
  return copy?.spec ? { ...reference, configId: copy.id, configName: copy.spec.name } : reference;
}
