import { ShoalError } from '../../../../shared/errors.ts';
import { DEVICE_RULE } from '../../../../shared/model/container/devices.ts';
import type { ContainerDevices } from '../options.ts';
import { DEVICE_RULES } from './defaults.ts';
import type { OciDevice, OciDeviceRule } from './oci.ts';

/** Looks up the host's device nodes. */
export interface HostDevices {
  /**
   * Returns the devices at a path, following symlinks. A device node is returned with an empty `path`. For a directory,
   * returns all devices in it with relative paths. Returns an empty array if the path has no devices, and undefined if
   * it does not exist.
   */
  at(path: string): readonly OciDevice[] | undefined;
  /** Returns all devices under /dev, except terminals and per-process entries. */
  all(): readonly OciDevice[];
}

export type DeviceAccess = Readonly<{
  nodes: readonly OciDevice[];
  rules: readonly OciDeviceRule[];
}>;

/**
 * Returns a container's device nodes and cgroup rules. Throws `invalid-argument` for a path that has no device and for
 * a malformed rule.
 */
export function deviceAccess(
  requested: ContainerDevices | undefined,
  host: HostDevices,
  privileged: boolean,
): DeviceAccess {
  const mapped = (requested?.mappings ?? []).flatMap(({ source, target, access }) => {
    const found = host.at(source);
    if (found === undefined || found.length === 0) {
      const why = found === undefined ? 'no such file or directory' : 'not a device node';
      throw new ShoalError(
        'invalid-argument',
        `error gathering device information while adding custom device "${source}": ${why}`,
      );
    }
    return found.map((device) => ({ node: { ...device, path: target + device.path }, access }));
  });
  const nodes = mapped.map(({ node }) => node);
  if (privileged) {
    const byPath = new Map([...host.all(), ...nodes].map((node) => [node.path, node]));
    return { nodes: [...byPath.values()], rules: [{ allow: true, access: 'rwm' }] };
  }
  return {
    nodes,
    rules: [
      ...DEVICE_RULES,
      ...mapped.map(({ node: { type, major, minor }, access }) => ({
        allow: true,
        type,
        major,
        minor,
        access,
      })),
      ...(requested?.rules ?? []).map(parseDeviceRule),
    ],
  };
}

const ANY = -1;

/** Parses a rule in the format of the kernel's devices.allow, such as `c 1:3 rwm`. `*` matches any number. */
export function parseDeviceRule(rule: string): OciDeviceRule {
  const [, type = '', major, minor, access] = DEVICE_RULE.exec(rule) ?? [];
  if (access === undefined) {
    throw new ShoalError('invalid-argument', `invalid device cgroup rule format: '${rule}'`);
  }
  const number = (text = '') => (text === '*' ? ANY : Number(text));
  return { allow: true, type, major: number(major), minor: number(minor), access };
}
