import type { Mount } from '../../../../shared/gen/containerd/types.ts';
import { layerDirectories } from '../../../host/containerd/io/snapshot-files.ts';
import type { FileTool } from '../../../host/file-tool/io/file-tool.ts';
import { limitedDevices } from '../cgroups/limits.ts';
import type { ContainerDirectories } from '../io/container-directories.ts';
import { prepareBinds } from '../mounts/io/binds.ts';
import type { SharedMemory } from '../mounts/io/shared-memory.ts';
import type { ContainerDefaults } from '../options.ts';
import { CompiledFilters } from '../security/compiled-filters.ts';
import type { ApparmorHost } from '../security/io/confinement.ts';
import { containerContexts } from '../security/selinux.ts';
import type { ContainerConfig } from '../types.ts';
import { lookUpDevices } from './io/devices.ts';
import { type ImageUserFiles, mountedPasswd, readUserFiles } from './io/user-files.ts';
import type { OciSpec } from './oci.ts';
import { buildSpec, type HostFacts } from './spec.ts';

const SHIM_GROUP = 'io.containerd.runc.v2.group';

export type SpecBuilderDeps = Readonly<{
  host: Omit<HostFacts, 'apparmorProfile' | 'cgroupParent' | 'processOf'>;
  apparmor: ApparmorHost;
  folders: ContainerDirectories;
  users: ImageUserFiles;
  fileTool: FileTool;
  sharedMemory: SharedMemory;
  defaults: ContainerDefaults;
  /** Returns a container's shim group. Containers in the same group share a shim. */
  shimGroup: ((config: ContainerConfig) => string | undefined) | undefined;
}>;

/**
 * The container state that stays the same when the OCI spec is rebuilt. The shim group is kept so that the container
 * does not count twice toward a group's size limit.
 */
type BuiltSpec = {
  readonly cgroup: string;
  shimGroup: string | undefined;
  /** The mounts of the container's root file system, or undefined until its snapshot exists. */
  readonly mounts: readonly Mount[] | undefined;
};

/** Builds OCI specs from the host's current features and running containers. */
export class SpecBuilder {
  readonly #deps: SpecBuilderDeps;
  readonly #filters: CompiledFilters;

  constructor(parts: SpecBuilderDeps) {
    this.#deps = parts;
    this.#filters = new CompiledFilters(parts.host.architecture);
  }

  /**
   * Builds a container's OCI spec. The bind sources in `config` must already be resolved to the host paths to mount.
   */
  async build(
    container: BuiltSpec,
    config: ContainerConfig,
    processOf: HostFacts['processOf'],
    signal: AbortSignal,
  ): Promise<OciSpec> {
    const { host, apparmor, folders, users, fileTool, sharedMemory, shimGroup } = this.#deps;
    const { noNewPrivileges, shmBytes } = this.#deps.defaults;
    const own = containerContexts(host.selinux, config);
    const labels = own && host.selinux && { own, ofAll: host.selinux };
    const mounts = await prepareBinds(config.mounts, labels, host.kernelVersion, signal);
    const mapped = (config.devices?.mappings ?? []).map(({ source }) => source);
    const devices = await lookUpDevices(
      host.devices,
      [...mapped, ...limitedDevices(config.resources)],
      signal,
    );
    container.shimGroup ??= shimGroup?.(config);
    const paths = folders.paths(config);
    // A VPN client rewrites its /etc/resolv.conf, and the containers in its network namespace must see the change.
    const { hosts, resolvConf } = folders.paths({
      ...config,
      id: config.networkOwnerId ?? config.id,
    });
    // The container or `docker cp` may have added users since the container was created.
    const userFiles =
      container.mounts === undefined
        ? await users.get(config.chainId)
        : readUserFiles(layerDirectories(container.mounts));
    const passwd = await mountedPasswd(fileTool, { ...config, mounts }, paths.files, signal);
    const spec = buildSpec(
      {
        ...(shmBytes === undefined ? {} : { shmBytes }),
        ...config,
        mounts,
        ...(noNewPrivileges ? { security: { noNewPrivileges, ...config.security } } : {}),
      },
      {
        ...host,
        devices,
        cgroupParent: container.cgroup.slice(0, -`/${config.id}`.length),
        apparmorProfile: apparmor.profile(),
        processOf,
      },
      { ...paths, hosts, resolvConf, sharedMemory: sharedMemory.source(config) },
      { ...userFiles, mountedPasswd: passwd },
      container.shimGroup === undefined ? {} : { [SHIM_GROUP]: container.shimGroup },
    );
    return this.#filters.applyTo(spec);
  }
}
