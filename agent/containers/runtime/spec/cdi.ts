import { ShoalError } from '../../../../shared/errors.ts';
import {
  distinctGpus,
  GPU_KINDS,
  GPU_RESOURCE,
} from '../../../../shared/model/container/devices.ts';
import type { ContainerDevices, GpuRequest, NamedResource } from '../options.ts';
import type { HostDevices } from './devices.ts';
import type { OciDevice, OciHook, OciMount, OciSpec } from './oci.ts';

/** A Container Device Interface (CDI) specification file, which describes how to inject a vendor's devices. */
export type CdiSpec = Readonly<{
  /** Device kind in the form `vendor.com/class`. */
  kind: string;
  devices?: readonly Readonly<{ name: string; containerEdits?: CdiEdits }>[];
  /** Edits that apply when a container uses any device in this file. */
  containerEdits?: CdiEdits;
}>;

type CdiEdits = Readonly<{
  env?: readonly string[];
  deviceNodes?: readonly (Partial<OciDevice> &
    Readonly<{ path: string; hostPath?: string; permissions?: string }>)[];
  hooks?: readonly (OciHook & Readonly<{ hookName: string }>)[];
  mounts?: readonly Readonly<{
    hostPath: string;
    containerPath: string;
    type?: string;
    options?: readonly string[];
  }>[];
  additionalGids?: readonly number[];
}>;

/** Directories that the CDI standard defines for specification files. Later directories take precedence. */
export const CDI_DIRS: readonly string[] = ['/etc/cdi', '/var/run/cdi'];

const NO_GPU =
  'no file in /etc/cdi or /var/run/cdi describes a GPU; for NVIDIA GPUs, run "nvidia-ctk cdi generate --output=/etc/cdi/nvidia.yaml"';

/**
 * Returns `spec` with the requested CDI devices injected. Throws `invalid-argument` with Docker's message if no CDI
 * file describes a device.
 */
export function withCdiDevices(
  spec: OciSpec,
  requested: ContainerDevices | undefined,
  specs: () => readonly CdiSpec[],
  host: HostDevices,
): OciSpec {
  const { cdi = [], gpus = [], reserved = [] } = requested ?? {};
  if (cdi.length + gpus.length + reserved.length === 0) return spec;
  const files = specs();
  const names = [
    ...cdi,
    ...reserved.flatMap((resource) => reservedNames(resource, files)),
    ...gpus.flatMap((request) => gpuNames(request, files)),
  ];
  const found = names.map((name) => [name, findDevice(name, files)] as const);
  const missing = found.filter(([, device]) => device === undefined).map(([name]) => name);
  if (missing.length > 0) {
    throw new ShoalError(
      'invalid-argument',
      `CDI device injection failed: unresolvable CDI devices ${missing.join(', ')}`,
    );
  }
  const devices = found.flatMap(([, device]) => device ?? []);
  const common = new Set(devices.map(({ file }) => file.containerEdits ?? {}));
  const edits = [...common, ...devices.map(({ device }) => device.containerEdits ?? {})];
  return edits.reduce((edited, next) => applyEdits(edited, next, host), spec);
}

function findDevice(name: string, files: readonly CdiSpec[]) {
  const [kind, short] = name.split('=');
  // Later files take precedence, so /var/run/cdi overrides /etc/cdi.
  for (const file of files.filter((each) => each.kind === kind).reverse()) {
    const device = file.devices?.find((each) => String(each.name) === short);
    if (device !== undefined) return { file, device };
  }
  return undefined;
}

/**
 * Returns the CDI device for a named resource, if there is one. The resource kinds `gpu` and `NVIDIA-GPU` both match
 * `nvidia.com/gpu`.
 */
function reservedNames({ kind, name }: NamedResource, files: readonly CdiSpec[]): string[] {
  if (kind === GPU_RESOURCE) return [name];
  const fits = (file: CdiSpec): boolean =>
    [file.kind.replace(/^.*\//, ''), file.kind.replace(/\..*\//, '-')].some(
      (each) => each.toLowerCase() === kind.toLowerCase(),
    );
  // Hosts configured for Swarm identify a GPU by the first group of its UUID.
  const isShort = /^GPU-[0-9a-f]{8}$/.test(name);
  const found = files.filter(fits).flatMap((file) =>
    (file.devices ?? [])
      .map((device) => String(device.name))
      .filter((each) => each === name || (isShort && each.startsWith(name)))
      .map((each) => `${file.kind}=${each}`),
  );
  const names = [...new Set(found)];
  if (names.length <= 1) return names;
  throw new ShoalError(
    'invalid-argument',
    `the resource ${kind}=${name} matches several CDI devices (${names.join(', ')}): specify the resource kind as VENDOR-CLASS, for example nvidia-gpu`,
  );
}

function gpuNames({ count, ids, capabilities }: GpuRequest, files: readonly CdiSpec[]): string[] {
  const kind = GPU_KINDS.find((each) => files.some((file) => file.kind === each));
  if (kind === undefined) {
    const wanted = capabilities.map((set) => `[${set.join(' ')}]`).join(' ');
    throw new ShoalError(
      'invalid-argument',
      `could not select device driver "" with capabilities: [${wanted}]: ${NO_GPU}`,
    );
  }
  if (ids.length > 0) return ids.map((id) => `${kind}=${id}`);
  if (count < 0) {
    const all = `${kind}=all`;
    return findDevice(all, files) === undefined ? distinctGpus(cdiDeviceNames(files)) : [all];
  }
  return Array.from({ length: count }, (_, index) => `${kind}=${index}`);
}

function applyEdits(spec: OciSpec, edits: CdiEdits, host: HostDevices): OciSpec {
  const { process, linux } = spec;
  const nodes = (edits.deviceNodes ?? []).map((requested) => {
    const { path, hostPath = path, permissions = 'rwm', ...own } = requested;
    const [found] = host.at(hostPath) ?? [];
    if (found === undefined) {
      throw new ShoalError(
        'invalid-argument',
        `CDI device injection failed: ${hostPath} is not a device on this host`,
      );
    }
    return { node: { ...found, ...own, path }, access: permissions };
  });
  const hooks = { ...spec.hooks };
  for (const { hookName, ...hook } of edits.hooks ?? []) {
    hooks[hookName] = [...(hooks[hookName] ?? []), hook];
  }
  const mounts = (edits.mounts ?? []).map(
    ({ hostPath, containerPath, type = 'bind', options = ['rbind', 'rprivate'] }): OciMount => ({
      destination: containerPath,
      type,
      source: hostPath,
      options,
    }),
  );
  return {
    ...spec,
    process: {
      ...process,
      env: [...process.env, ...(edits.env ?? [])],
      user: {
        ...process.user,
        additionalGids: [...process.user.additionalGids, ...(edits.additionalGids ?? [])],
      },
    },
    mounts: [...spec.mounts, ...mounts],
    ...(Object.keys(hooks).length > 0 ? { hooks } : {}),
    linux: {
      ...linux,
      devices: [...linux.devices, ...nodes.map(({ node }) => node)],
      resources: {
        ...linux.resources,
        devices: [
          ...linux.resources.devices,
          ...nodes.map(({ node: { type, major, minor }, access }) => ({
            allow: true,
            type,
            major,
            minor,
            access,
          })),
        ],
      },
    },
  };
}

/** Returns the qualified names of all devices, such as `nvidia.com/gpu=0`. */
export function cdiDeviceNames(specs: readonly CdiSpec[]): string[] {
  return specs.flatMap(({ kind, devices = [] }) => devices.map(({ name }) => `${kind}=${name}`));
}
