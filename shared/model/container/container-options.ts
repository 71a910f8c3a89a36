// Container options that Docker's service API has no fields for. They are stored in container labels, which Docker's
// clients keep when they update a service, and which replace the tasks when they change.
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
import { DEVICE_RULE, type DeviceMapping, isCdiName, parseDeviceMapping } from './devices.ts';

type Labels = Readonly<Record<string, string>>;

/** An environment variable whose value is the content of the secret with the target `file`. */
export type SecretVariable = Readonly<{ name: string; file: string }>;

export type ContainerOptions = Readonly<{
  privileged: boolean;
  devices: readonly DeviceMapping[];
  cdiDevices: readonly string[];
  deviceRules: readonly string[];
  /** GPUs that the container shares with others, which is `all` or a list of device IDs. */
  gpus: readonly string[];
  pid: 'host' | undefined;
  ipc: 'host' | undefined;
  cgroup: 'host' | 'private' | undefined;
  /** Name of the service whose network namespace the container joins. */
  networkOf: string | undefined;
  secretEnv: readonly SecretVariable[];
}>;

const MAX_ITEMS = 256;

/** The check of each label's value, or of each item if the value is a comma-separated list. */
const FORMATS = {
  [PRIVILEGED_LABEL]: oneOf('true', 'false'),
  [DEVICES_LABEL]: listOf(
    'SOURCE[:TARGET][:rwm] with absolute paths, or a CDI device such as vendor.com/class=name',
    (item) => isCdiName(item) || parseDeviceMapping(item) !== undefined,
  ),
  [DEVICE_RULES_LABEL]: listOf('a rule such as "c 189:* rwm"', (item) => DEVICE_RULE.test(item)),
  [GPUS_LABEL]: listOf('all, or the ID of a GPU', (item) => /^[a-zA-Z0-9][\w.:-]*$/.test(item)),
  [PID_LABEL]: oneOf('host'),
  [IPC_LABEL]: oneOf('host'),
  [CGROUP_LABEL]: oneOf('host', 'private'),
  [NETWORK_OF_LABEL]: {
    expected: 'the name of a service',
    isList: false,
    accepts: (value: string) => /^[a-zA-Z0-9][\w.-]*$/.test(value),
  },
  [SECRET_ENV_LABEL]: listOf('VARIABLE=TARGET', (item) => /^[a-zA-Z_][\w.-]*=[^\0]+$/.test(item)),
} as const;

export type OptionLabel = keyof typeof FORMATS;
export const OPTION_LABELS = Object.keys(FORMATS) as readonly OptionLabel[];

/** Returns the options in a container spec's labels, which must have passed `optionProblem`. */
export function containerOptions(labels: Labels = {}): ContainerOptions {
  const devices = itemsOf(labels[DEVICES_LABEL]);
  return {
    privileged: labels[PRIVILEGED_LABEL] === 'true',
    devices: devices.flatMap((item) => parseDeviceMapping(item) ?? []),
    cdiDevices: devices.filter(isCdiName),
    deviceRules: itemsOf(labels[DEVICE_RULES_LABEL]),
    gpus: itemsOf(labels[GPUS_LABEL]),
    pid: labels[PID_LABEL] === 'host' ? 'host' : undefined,
    ipc: labels[IPC_LABEL] === 'host' ? 'host' : undefined,
    cgroup: (['host', 'private'] as const).find((mode) => mode === labels[CGROUP_LABEL]),
    networkOf: labels[NETWORK_OF_LABEL],
    secretEnv: itemsOf(labels[SECRET_ENV_LABEL]).map((item) => {
      const at = item.indexOf('=');
      return { name: item.slice(0, at), file: item.slice(at + 1) };
    }),
  };
}

export function usesContainerOptions(
  task: Readonly<{ container?: Readonly<{ labels: Labels }> | undefined }> | undefined,
): boolean {
  const labels = task?.container?.labels ?? {};
  return OPTION_LABELS.some((label) => label in labels);
}

/** Returns why the value of an option label is invalid, or undefined if it is valid. */
export function optionProblem(label: OptionLabel, value: string): string | undefined {
  const { expected, isList, accepts } = FORMATS[label];
  const items = isList ? value.split(',', MAX_ITEMS + 1) : [value];
  if (items.length > MAX_ITEMS) return `expected at most ${MAX_ITEMS} entries`;
  const invalid = items.find((item) => !accepts(item));
  if (invalid === undefined) return undefined;
  return `expected ${expected}, not ${JSON.stringify(invalid.slice(0, 100))}`;
}

/** Returns the items of a label whose value is a list. */
export function itemsOf(value: string | undefined): string[] {
  return value === undefined ? [] : value.split(',');
}

function oneOf(...values: readonly string[]) {
  const accepts = (value: string) => values.includes(value);
  return { expected: values.join(' or '), isList: false, accepts };
}

function listOf(expected: string, accepts: (item: string) => boolean) {
  return { expected, isList: true, accepts };
}
