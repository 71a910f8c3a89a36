import { messageOf, ShoalError } from '../../../shared/errors.ts';
import { isForwarding } from '../../../shared/model/logging/log-driver.ts';
import { keyPattern } from '../../../shared/model/logging/log-patterns.ts';
import { expand } from '../../../shared/template/expand.ts';
import { Fields, LenientMap } from '../../../shared/template/values.ts';
import type { LogSource } from '../runtime/types.ts';
import { TAG_FUNCTIONS } from './tag-functions.ts';

/** The container metadata that is attached to each log line. */
export type Origin = Readonly<{
  containerId: string;
  /** The container name, without a leading slash. */
  name: string;
  image: string;
  imageId: string;
  command: string;
  createdAtMs: number;
  hostname: string;
  tag: string;
  /** The container labels and environment variables selected by the log options. */
  extra: Readonly<Record<string, string>>;
}>;

const DEFAULT_TAG = '{{.ID}}';

/** Returns the metadata for a container's log. Throws a template error if the `tag` option is invalid. */
export function originOf(config: LogSource, hostname: string): Origin {
  const { id, name, image, imageId, entrypoint, cmd, createdAtMs, logOptions = {} } = config;
  return {
    containerId: id,
    name,
    image,
    imageId,
    command: [...entrypoint, ...cmd].join(' '),
    createdAtMs,
    hostname,
    tag: expand(logOptions.tag || DEFAULT_TAG, tagData(config, hostname), TAG_FUNCTIONS),
    extra: {
      ...selectByOptions(config.labels, 'labels', logOptions),
      ...chosenEnv(config, logOptions),
    },
  };
}

/** Throws ShoalError `invalid-argument` if the container's log could not be forwarded because of its tag. */
export function checkLogTag(config: LogSource, hostname: string): void {
  if (!isForwarding(config.logDriver)) return;
  try {
    originOf(config, hostname);
  } catch (cause) {
    const message = `failed to initialize logging driver: ${messageOf(cause)}`;
    throw new ShoalError('invalid-argument', message, { cause });
  }
}

/** Returns the prefix that `docker logs --details` shows before each line, such as `env=prod,tag=web`. */
export function detailsOf(config: LogSource, hostname: string): string {
  const { logOptions = {} } = config;
  const { extra, tag } = originOf(config, hostname);
  const shown = { ...extra, ...(logOptions.tag ? { tag } : {}) };
  return Object.entries(shown)
    .map((pair) => pair.map(encodeURIComponent).join('='))
    .sort()
    .join(',');
}

/** Returns the fields available to a `tag` template, under Docker's names. */
function tagData(config: LogSource, hostname: string): Fields {
  const { id, name, image, imageId, labels, env, logOptions = {} } = config;
  const command = [...config.entrypoint, ...config.cmd];
  return new Fields({
    ID: id.slice(0, 12),
    FullID: id,
    ContainerID: id,
    Name: name,
    ContainerName: `/${name}`,
    ImageName: image,
    ContainerImageName: image,
    ImageID: imageId.replace('sha256:', '').slice(0, 12),
    ImageFullID: imageId,
    ContainerImageID: imageId,
    ContainerLabels: new LenientMap(Object.entries(labels)),
    ContainerEntrypoint: command[0] ?? '',
    ContainerArgs: command.slice(1),
    ContainerEnv: [...env],
    ContainerCreated: goTime(config.createdAtMs),
    Command: command.join(' '),
    Config: new LenientMap(Object.entries(logOptions)),
    Hostname: hostname,
    LogPath: '',
    DaemonName: 'docker',
  });
}

/** Formats a time as Go prints it: `2026-12-02 01:02:03.12 +0000 UTC`. */
function goTime(atMs: number): string {
  return new Date(atMs)
    .toISOString()
    .replace('T', ' ')
    .replace(/\.?0*Z$/, ' +0000 UTC');
}

function chosenEnv({ env }: LogSource, options: Readonly<Record<string, string>>) {
  const variables = env.map((entry) => {
    const at = entry.indexOf('=');
    return at < 0 ? [entry, ''] : [entry.slice(0, at), entry.slice(at + 1)];
  });
  return selectByOptions(Object.fromEntries(variables), 'env', options);
}

/**
 * Returns the labels or environment variables that the log options select, either by name (`labels`, `env`) or by
 * pattern (`labels-regex`, `env-regex`). A pattern that exceeds its time limit selects nothing.
 */
function selectByOptions(
  values: Readonly<Record<string, string>>,
  kind: 'labels' | 'env',
  options: Readonly<Record<string, string>>,
): Record<string, string> {
  const named = new Set((options[kind] ?? '').split(',').filter(Boolean));
  const pattern = options[`${kind}-regex`];
  const matches = pattern ? keyPattern(pattern)?.(Object.keys(values)) : undefined;
  const wanted = Object.entries(values).filter(([key], i) => named.has(key) || matches?.[i]);
  return Object.fromEntries(wanted);
}
