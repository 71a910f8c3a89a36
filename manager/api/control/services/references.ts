import { ShoalError } from '../../../../shared/errors.ts';
import type {
  ConfigReference,
  FileTarget,
  NetworkAttachmentConfig,
  SecretReference,
  ServiceSpec,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import { ALLOW_FROM_LABEL } from '../../../../shared/labels/names.ts';
import { metricName } from '../../../../shared/model/autoscale/autoscale.ts';
import { effectiveAutoscale } from '../../../../shared/model/autoscale/labels.ts';
import { isNodeLocal } from '../../../../shared/model/network/node-local.ts';
import { portKey } from '../../../../shared/model/network/port-key.ts';
import { invalid, precondition } from '../../../model/errors.ts';
import { secretData } from '../../../model/secret-data.ts';
import { publishedPorts } from '../../../store/indexes.ts';
import type { ReadView } from '../../../store/types.ts';
import type { InScope } from '../ingress/routes.ts';

/**
 * Returns the spec with networks resolved to ids, and with secrets and configs resolved to both id and name. Throws a
 * ShoalError if a referenced object does not exist or if references conflict.
 */
export function resolveReferences(view: ReadView, spec: ServiceSpec): ServiceSpec {
  const { task } = spec;
  checkSourceSecrets(view, spec);
  if (task?.container === undefined) return spec;
  const secrets = resolveSecrets(view, task.container.secrets);
  const configs = resolveConfigs(view, task.container.configs);
  const networks = resolveNetworks(view, task.networks);
  if (spec.labels[ALLOW_FROM_LABEL] !== undefined) checkEnforced(view, networks);
  return {
    ...spec,
    task: { ...task, networks, container: { ...task.container, secrets, configs } },
  };
}

// ---- Resolving a service's network references -----------------------------------------------

function resolveNetworks(
  view: ReadView,
  wanted: readonly NetworkAttachmentConfig[],
): NetworkAttachmentConfig[] {
  const seen = new Set<string>();
  return wanted.map((attachment) => {
    const target = networkId(view, attachment.target);
    if (seen.has(target)) {
      throw invalid(`TaskSpec: network ${attachment.target} is specified more than once`);
    }
    seen.add(target);
    for (const alias of attachment.aliases) {
      if (!/^[a-zA-Z0-9_]([a-zA-Z0-9_.-]{0,251}[a-zA-Z0-9_])?$/.test(alias)) {
        throw invalid(
          `TaskSpec: alias ${JSON.stringify(alias)} on network ${attachment.target} is not a DNS name`,
        );
      }
    }
    return { ...attachment, target };
  });
}

/** Rejects node-local networks, because network policies are not enforced on them. */
function checkEnforced(view: ReadView, networks: readonly NetworkAttachmentConfig[]): void {
  const open = networks.map(({ target }) => view.get('network', target)?.spec).find(isNodeLocal);
  if (open === undefined) return;
  throw invalid(
    `the ${open.driver} network ${open.name} cannot enforce ${ALLOW_FROM_LABEL}: remove the label or that network`,
  );
}

function networkId(view: ReadView, target: string): string {
  if (['host', 'none', 'bridge'].includes(target)) return target;
  const network = view.get('network', target) ?? view.byName('network', target);
  if (target === '' || network === undefined) {
    throw new ShoalError('not-found', `network ${target} not found`);
  }
  if (network.spec?.ingress) {
    throw invalid(
      `Service cannot be explicitly attached to the ingress network ${JSON.stringify(network.spec.name)}`,
    );
  }
  return network.id;
}

// ---- Resolving a service's secret and config references -------------------------------------

function resolveSecrets(view: ReadView, refs: readonly SecretReference[]): SecretReference[] {
  const resolved = refs.map((ref) => {
    const found = findFile(view, 'secret', ref.secretId, ref.secretName);
    const file = fileTarget('secret', ref.file, found.name);
    return { ...ref, secretId: found.id, secretName: found.name, file };
  });
  checkTargets('secret', resolved, ({ secretName }) => secretName);
  return resolved;
}

function resolveConfigs(view: ReadView, refs: readonly ConfigReference[]): ConfigReference[] {
  const resolved = refs.map((ref) => {
    const found = findFile(view, 'config', ref.configId, ref.configName);
    const file = fileTarget('config', ref.file, found.name);
    return { ...ref, configId: found.id, configName: found.name, file };
  });
  checkTargets('config', resolved, ({ configName }) => configName);
  return resolved;
}

function findFile(
  view: ReadView,
  kind: 'secret' | 'config',
  id: string,
  name: string,
): { id: string; name: string } {
  if (id === '' && name === '') throw invalid(`malformed ${kind} reference`);
  const found = id === '' ? view.byName(kind, name) : view.get(kind, id);
  const actual = found?.spec?.name ?? '';
  // If both id and name are given, they must match. A secret that was recreated under the same name is a different
  // secret.
  if (found === undefined || (name !== '' && name !== actual)) {
    const isReplaced = found === undefined && view.byName(kind, name) !== undefined;
    const hint = isReplaced
      ? ': it was rotated or recreated, and its previous content no longer exists'
      : '';
    throw invalid(`${kind} not found: ${name || id}${hint}`);
  }
  return { id: found.id, name: actual };
}

/**
 * Returns the validated file target. Docker's defaults are `/run/secrets/NAME` for a secret and `/NAME` for a config,
 * owned by root with mode 0444.
 */
function fileTarget(
  kind: 'secret' | 'config',
  file: FileTarget | undefined,
  name: string,
): FileTarget {
  if (file === undefined) return { name, uid: '0', gid: '0', mode: 0o444 };
  if (file.name === '' || file.name.split('/').includes('..') || file.name.includes('\0')) {
    throw invalid(`malformed file ${kind} reference, invalid ${kind} target name provided`);
  }
  for (const [field, value] of [
    ['uid', file.uid],
    ['gid', file.gid],
  ] as const) {
    if (value !== '' && !/^\d{1,10}$/.test(value)) {
      throw invalid(`${kind} ${name}: ${field} ${JSON.stringify(value)} is not a number`);
    }
  }
  if (file.mode > 0o7777) throw invalid(`${kind} ${name}: mode must be at most 7777 (octal)`);
  return file;
}

function checkTargets<R extends { file?: FileTarget | undefined }>(
  kind: 'secret' | 'config',
  refs: readonly R[],
  nameOf: (ref: R) => string,
): void {
  const owners = new Map<string, string>();
  for (const ref of refs) {
    const target = ref.file?.name ?? '';
    const owner = owners.get(target);
    if (owner !== undefined) {
      throw invalid(
        `${kind} references '${owner}' and '${nameOf(ref)}' have a conflicting target: '${target}'`,
      );
    }
    owners.set(target, nameOf(ref));
  }
}

/**
 * Checks that the secrets of the autoscaling metrics exist. They are stored by name and looked up again for each
 * reading.
 */
function checkSourceSecrets(view: ReadView, spec: ServiceSpec): void {
  for (const [secret, metric] of sourceSecrets(spec)) {
    if (secretData(view, secret) !== undefined) continue;
    throw invalid(`Autoscale: secret not found: ${secret} (used by metric ${metric})`);
  }
}

/** Maps the name of each secret that an autoscaling source uses to the name of a metric that needs it. */
export function sourceSecrets(spec: ServiceSpec): Map<string, string> {
  const names = new Map<string, string>();
  for (const metric of effectiveAutoscale(spec)?.metrics ?? []) {
    const { kind } = metric;
    if (kind === undefined || !('auth' in kind.value)) continue;
    const { username: _, ...secrets } = kind.value.auth ?? { username: '' };
    for (const name of Object.values(secrets)) {
      if (name !== '') names.set(name, metricName(metric));
    }
  }
  return names;
}

// ---- Checking published ports for conflicts between services --------------------------------

/**
 * Rejects ports that conflict with another service. An ingress port is open on every node, so it cannot be shared. Two
 * services can share a host-mode port, because the scheduler places their tasks on different nodes.
 */
export function checkPortConflicts(
  view: ReadView,
  spec: ServiceSpec,
  ownId: string,
  inScope?: InScope,
): void {
  const ports = spec.endpoint?.ports ?? [];
  if (ports.some(({ publishMode }) => publishMode === 'ingress') && !ingressExists(view)) {
    throw precondition('service needs ingress network, but no ingress network is present');
  }
  const wanted = new Map(
    ports.filter(({ publishedPort }) => publishedPort !== 0).map((port) => [portKey(port), port]),
  );
  const others = new Set([...wanted.keys()].flatMap((key) => view.byKey('service', 'port', key)));
  for (const other of others) {
    if (other.id === ownId) continue;
    for (const otherPort of publishedPorts(other)) {
      const ownPort = wanted.get(portKey(otherPort));
      if (ownPort === undefined) continue;
      const shared = ownPort.publishMode === 'host' && otherPort.publishMode === 'host';
      if (shared) continue;
      const portKind =
        otherPort.publishMode === 'host' ? 'a host-published port' : 'an ingress port';
      const user =
        inScope?.(other.spec) === false
          ? 'another service'
          : `service '${other.spec?.name}' (${other.id})`;
      throw invalid(`port '${ownPort.publishedPort}' is already in use by ${user} as ${portKind}`);
    }
  }
}

function ingressExists(view: ReadView): boolean {
  return view.countByKey('network', 'role', 'ingress') > 0;
}
