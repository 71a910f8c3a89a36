// Converts the Compose keys that Docker's service API has no fields for to container labels, and back. The labels are
// defined in `../../model/container/container-options.ts`.
import type { StringMap } from '../../docker/api/common.ts';
import {
  CGROUP_LABEL,
  DEVICE_RULES_LABEL,
  DEVICES_LABEL,
  GPUS_LABEL,
  IPC_LABEL,
  NETWORK_OF_LABEL,
  PID_LABEL,
  PRIVILEGED_LABEL,
  SECRET_ENV_LABEL,
} from '../../labels/names.ts';
import {
  containerOptions,
  itemsOf,
  OPTION_LABELS,
  type OptionLabel,
  optionProblem,
} from '../../model/container/container-options.ts';
import { readDeviceRequests } from './gpus.ts';
import { readNetworkOwner } from './network-mode.ts';
import { type Entry, invalidValue, isTree, PlaceError, type Tree } from './reader.ts';
import type { StackContext } from './stack-context.ts';

/** Returns the container labels for a service's devices, GPUs, privileges, namespaces and secrets with `x-env`. */
export function readOptionLabels(service: Entry, around: StackContext): StringMap {
  if (around.meaning === 'swarm') return {};
  const at = (key: string) => service.at(key);
  const list = (key: string) => (at(key).isGiven ? at(key).list : []);
  const ifHost = (key: string) => (at(key).value === 'host' ? ['host'] : []);
  const { gpus, cdiDevices } = readDeviceRequests(service);
  const owner = readNetworkOwner(service, around);
  const values: Record<OptionLabel, readonly [key: string, items: readonly string[]]> = {
    [PRIVILEGED_LABEL]: [
      'privileged',
      at('privileged').isGiven && at('privileged').flag ? ['true'] : [],
    ],
    [DEVICES_LABEL]: ['devices', [...list('devices').map(deviceText), ...cdiDevices]],
    [DEVICE_RULES_LABEL]: [
      'device_cgroup_rules',
      list('device_cgroup_rules').map(({ text }) => text),
    ],
    [GPUS_LABEL]: ['gpus', gpus],
    [PID_LABEL]: ['pid', ifHost('pid')],
    [IPC_LABEL]: ['ipc', ifHost('ipc')],
    [CGROUP_LABEL]: ['cgroup', at('cgroup').value ? [at('cgroup').text] : []],
    [NETWORK_OF_LABEL]: ['network_mode', owner === undefined ? [] : [owner]],
    [SECRET_ENV_LABEL]: ['secrets', list('secrets').flatMap(secretVariables).sort()],
  };
  return Object.fromEntries(
    OPTION_LABELS.flatMap((label) => {
      const [key, items] = values[label];
      if (items.length === 0) return [];
      const withComma = items.find((item) => item.includes(','));
      if (withComma !== undefined)
        throw invalidValue(at(key).path, 'a value without commas', withComma);
      const problem = optionProblem(label, items.join());
      if (problem !== undefined) throw new PlaceError(at(key).path, problem);
      return [[label, items.join()]];
    }),
  );
}

function deviceText(device: Entry): string {
  if (!isTree(device.value)) return device.text;
  const [source = '', target, permissions] = ['source', 'target', 'permissions'].map((key) =>
    device.at(key).isGiven ? device.at(key).text : '',
  );
  // `docker compose config` writes a CDI device with a target and permissions, which do not apply to it.
  return source.startsWith('/') ? [source, target, permissions].filter(Boolean).join(':') : source;
}

function secretVariables(secret: Entry): string[] {
  if (!isTree(secret.value) || !secret.at('x-env').isGiven) return [];
  const target = secret.at(secret.at('target').isGiven ? 'target' : 'source').text;
  return secret.at('x-env').texts.map((name) => {
    if (!name.includes('=')) return `${name}=${target}`;
    throw invalidValue(secret.at('x-env').path, 'the name of a variable', name);
  });
}

/**
 * Returns a written service with its option labels replaced by their Compose keys. `shortName` removes the stack's prefix,
 * and returns undefined for a service that is not in the file.
 */
export function withOptionKeys(
  service: Tree,
  shortName: (service: string) => string | undefined,
): Tree {
  const labels = (isTree(service.labels) ? service.labels : {}) as StringMap;
  const { privileged, deviceRules, gpus, pid, ipc, cgroup, networkOf, secretEnv } =
    containerOptions(labels);
  const owner = networkOf === undefined ? undefined : shortName(networkOf);
  const isConverted = (label: string) =>
    OPTION_LABELS.some((each) => each === label) &&
    (label !== NETWORK_OF_LABEL || owner !== undefined);
  const withVariables = (secret: unknown) => {
    const long = isTree(secret) ? secret : { source: secret };
    const names = secretEnv
      .filter(({ file }) => file === (long.target ?? long.source))
      .map(({ name }) => name);
    return names.length === 0
      ? secret
      : { ...long, 'x-env': names.length === 1 ? names[0] : names };
  };
  return {
    ...service,
    labels: Object.fromEntries(Object.entries(labels).filter(([label]) => !isConverted(label))),
    secrets: Array.isArray(service.secrets) ? service.secrets.map(withVariables) : undefined,
    ...(owner !== undefined && {
      networks: undefined,
      network_mode: `service:${owner}`,
      hostname: undefined,
      dns: undefined,
      extra_hosts: undefined,
    }),
    privileged: privileged || undefined,
    devices: itemsOf(labels[DEVICES_LABEL]),
    device_cgroup_rules: deviceRules,
    gpus: gpus.length === 0 ? undefined : gpus.join() === 'all' ? 'all' : [{ device_ids: gpus }],
    pid,
    ipc,
    cgroup,
  };
}
