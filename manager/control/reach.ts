import type { AccessKind, AccessObject } from '../../shared/access/can.ts';
import type {
  ContainerSpec,
  Mount,
  ServiceSpec,
  TaskSpec,
} from '../../shared/gen/shoal/v1/objects.ts';
import { sameValue } from '../../shared/model/equal.ts';
import { credentialOptions } from '../../shared/model/http-log-options.ts';
import { PRE_STOP_LABEL } from '../../shared/model/rollout-labels.ts';
import type { ReadView } from '../store/types.ts';
import { sourceSecrets } from './references.ts';

type Reach = Readonly<{ object: AccessObject; why: string }>;

/**
 * All that containers of a new or changed service get at beside themselves: whoever deploys it needs the right to use that. Of a
 * service that stays as it is but for its count, its resources or its updates this is nothing new, so an operator may scale one
 * that an administrator has given more.
 */
export function reachOf(
  view: ReadView,
  spec: ServiceSpec,
  before: ServiceSpec | undefined,
): Reach[] {
  const known = before === undefined ? new Map<string, string>() : sourceSecrets(before);
  const sources = [...sourceSecrets(spec).keys()].filter((name) => !known.has(name));
  const ofSources = sources.map((name) => fileReach(view, 'secret', name, name));
  const { task } = spec;
  if (task === undefined || sameValue(reaching(spec), reaching(before))) return ofSources;
  return [...ofSources, ...hostReach(task), ...objectReach(view, task)];
}

/** Fields that say what a container reaches, and what runs in it. */
function reaching(spec: ServiceSpec | undefined) {
  if (spec?.task === undefined) return undefined;
  const { container, networks, logDriver } = spec.task;
  return {
    // Credentials are never shown, so clients send none back.
    container: container && { ...container, registryAuth: '' },
    networks,
    logDriver,
    preStop: spec.labels[PRE_STOP_LABEL] ?? '',
  };
}

function objectReach(view: ReadView, { container, networks }: TaskSpec): Reach[] {
  const secrets = container?.secrets ?? [];
  const configs = container?.configs ?? [];
  return [
    ...secrets.map((ref) => fileReach(view, 'secret', ref.secretId, ref.secretName)),
    ...configs.map((ref) => fileReach(view, 'config', ref.configId, ref.configName)),
    ...networks
      .filter(({ target }) => target !== 'host' && target !== 'none')
      .map(({ target }) => {
        const { spec } = view.get('network', target) ?? view.byName('network', target) ?? {};
        return reach('network', spec?.name ?? target, spec?.labels);
      }),
    // Labels of volumes are as the request has them: they prove nothing.
    ...(container?.mounts ?? [])
      .filter(({ type, source }) => type === 'volume' && source !== '')
      .map(({ source }) => reach('volume', source)),
  ];
}

function fileReach(view: ReadView, kind: 'secret' | 'config', id: string, name: string): Reach {
  const spec = (view.get(kind, id) ?? view.byName(kind, name))?.spec;
  return reach(kind, spec?.name ?? name, spec?.labels);
}

function reach(kind: AccessKind, name: string, labels: AccessObject['labels'] = {}): Reach {
  return { object: { kind, name, labels }, why: '' };
}

/** Each of them equals root on the hosts, or comes near. */
function hostReach({ container, networks, logDriver }: TaskSpec): Reach[] {
  const reasons = [
    ...(container === undefined ? [] : reasonsOf(container)),
    ...(networks.some(({ target }) => target === 'host') ? ['the network of the host'] : []),
    // Their options name files of the host, which the daemon reads.
    ...Object.keys(logDriver?.options ?? {})
      .filter((name) => /tls|cert|key|path/.test(name))
      .map((name) => `the log option ${name}`),
    ...credentialOptions(logDriver?.options ?? {}).map((name) => `the log option ${name}`),
  ];
  return reasons.map((why) => ({ object: { kind: 'host', name: '', labels: {} }, why }));
}

function reasonsOf({ mounts, capabilityAdd, privileges, oomScoreAdj }: ContainerSpec): string[] {
  const modes = [privileges?.seccompMode, privileges?.apparmorMode];
  return [
    ...mounts.flatMap(mountReason),
    ...capabilityAdd.map((name) => `the capability ${name}`),
    ...(modes.some((mode) => mode && mode !== 'default') ? ['other confinement than usual'] : []),
    ...(privileges?.selinux === undefined ? [] : ['other SELinux labels than usual']),
    ...(oomScoreAdj < 0 ? ['an OOM score below that of others'] : []),
  ];
}

function mountReason({ type, source, volume }: Mount): string[] {
  if (type === 'bind') return [`the mount of ${source}`];
  // Options of the local driver mount any folder or device, and other drivers are programs on the host.
  const isPlain = Object.keys(volume?.driverOptions ?? {}).length === 0;
  const isLocal = ['', 'local'].includes(volume?.driver ?? '');
  return type !== 'volume' || (isPlain && isLocal) ? [] : [`the options of volume ${source}`];
}
