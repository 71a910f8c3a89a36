// The JSON records of a host. Each function is a `Rewrite`.

import { SERVICE_NAME_LABEL, STACK_LABEL, TASK_ID_LABEL } from '../../../labels/names.ts';

type Json = Readonly<Record<string, unknown>>;

/** The first release stored no options in `volume.json`. */
export function convertVolume(bytes: Uint8Array): Uint8Array | undefined {
  const volume = decode(bytes);
  if (typeof volume?.name !== 'string' || volume.options !== undefined) return undefined;
  return encode({ ...volume, options: {} });
}

/** Releases up to 0.2.0 stored only the driver's name, and derived the ID of the mount from the volume's name. */
export function convertPluginMount(volume: string, bytes: Uint8Array): Uint8Array | undefined {
  const driver = new TextDecoder().decode(bytes);
  if (driver === '' || driver.startsWith('{')) return undefined;
  return encode({ driver, id: `shoald-${volume}` });
}

/** Adds the log driver, the subpaths of volumes and the labels of a task's service to the configuration of a container. */
export function convertContainer(bytes: Uint8Array): Uint8Array | undefined {
  const config = decode(bytes);
  if (typeof config?.id !== 'string' || !Array.isArray(config.mounts)) return undefined;
  const converted = {
    ...config,
    mounts: config.mounts.map(withSubpath),
    logDriver: config.logDriver ?? 'json-file',
    serviceLabels: config.serviceLabels ?? serviceLabelsOf(config),
  };
  return JSON.stringify(converted) === JSON.stringify(config) ? undefined : encode(converted);
}

/** The releases of 0.1.0 stored the subpath only as part of `source`. */
function withSubpath(mount: unknown): unknown {
  if (!isObject(mount) || mount.type !== 'volume' || mount.subpath !== undefined) return mount;
  const [source, files] = [String(mount.source), `/${mount.name}/_data/`];
  const at = source.indexOf(files);
  return at < 0 ? mount : { ...mount, subpath: source.slice(at + files.length) };
}

/**
 * Derives the stack label, which releases before 0.4.0 did not store for the service. A container's labels are not
 * authorized like a service's, so the label counts only if the service's name confirms it.
 */
function serviceLabelsOf({ labels, standalone }: Json): Json | undefined {
  if (!isObject(labels) || labels[TASK_ID_LABEL] === undefined || standalone !== undefined)
    return undefined;
  const [stack, service] = [labels[STACK_LABEL], String(labels[SERVICE_NAME_LABEL] ?? '')];
  return stack !== undefined && service.startsWith(`${stack}_`) ? { [STACK_LABEL]: stack } : {};
}

function decode(bytes: Uint8Array): Json | undefined {
  try {
    const json: unknown = JSON.parse(new TextDecoder().decode(bytes));
    return isObject(json) ? json : undefined;
  } catch {
    return undefined;
  }
}

function encode(json: Json): Uint8Array {
  return new TextEncoder().encode(JSON.stringify(json));
}

function isObject(value: unknown): value is Json {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}
