/** Device kinds of GPUs in the Container Device Interface (CDI). A node uses the first kind that it has. */
export const GPU_KINDS: readonly string[] = ['nvidia.com/gpu', 'amd.com/gpu'];

/** Kind of the generic resources under which a node advertises the GPUs of its CDI files. */
export const GPU_RESOURCE = 'cdi_gpu';

const CDI_NAME = /^[a-zA-Z][\w.-]*\/[a-zA-Z][\w.-]*=[a-zA-Z0-9][\w.:-]*$/;

/** Reports whether the text is a qualified CDI device name, such as `nvidia.com/gpu=0`. */
export function isCdiName(text: string): boolean {
  return CDI_NAME.test(text);
}

/** Returns the CDI devices that are GPUs, of the first GPU kind among `names`. */
export function gpusAmong(names: readonly string[]): string[] {
  const byKind = GPU_KINDS.map((kind) => names.filter((name) => name.startsWith(`${kind}=`)));
  return byKind.find((gpus) => gpus.length > 0) ?? [];
}

/**
 * Returns one CDI device for each GPU among `names`. Vendors list a GPU under its index, under its UUID, and as a part of
 * the device `all`.
 */
export function distinctGpus(names: readonly string[]): string[] {
  const gpus = [...new Set(gpusAmong(names))];
  const indexed = gpus.filter((name) => /=\d+$/.test(name));
  return indexed.length > 0 ? indexed : gpus.filter((name) => !name.endsWith('=all'));
}

/** Entries of /dev that every host has, or that are numerous or change often. */
const UNLISTED =
  /^\/dev\/(\..*|tty\d*|ttyS\d+|vcs.*|loop.*|ram\d+|nbd.*|dm-\d+|drbd.*|pts|shm|fd|mqueue|hugepages|cpu|block|char|disk|mapper|std(in|out|err)|core|log|null|zero|full|u?random|console|ptmx)(\/|$)/;

/** Reports whether a node that has a device at this path lists the path in its description. */
export function isListedDevice(path: string): boolean {
  return /^\/dev(\/[^/.][^/]*)+$/.test(path) && !UNLISTED.test(path);
}

export type DeviceMapping = Readonly<{
  /** Host path of a device or of a directory of devices. */
  source: string;
  target: string;
  /** A subset of `rwm` (read, write, mknod). */
  access: string;
}>;

/** Parses `SOURCE[:TARGET][:ACCESS]`. Both paths are absolute and can contain colons. */
export function parseDeviceMapping(text: string): DeviceMapping | undefined {
  const [, suffix = '', access = 'rwm'] = /(:([rwm]{1,3}))$/.exec(text) ?? [];
  const [source = '', ...rest] = text.slice(0, text.length - suffix.length).split(/:(?=\/)/);
  const [target = source] = rest;
  const isValid = rest.length <= 1 && [source, target].every((path) => /^\/[^\0]+$/.test(path));
  return isValid ? { source, target, access } : undefined;
}

/** Matches a rule in the format of the kernel's devices.allow, such as `c 1:3 rwm`. */
export const DEVICE_RULE = /^([acb]) (\d+|\*):(\d+|\*) ([rwm]{1,3})$/;
