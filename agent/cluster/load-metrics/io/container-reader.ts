import { closeSync, openSync, readlinkSync, readSync } from 'node:fs';
import type { CgroupMounts } from '../../../containers/runtime/cgroups/cgroup.ts';
import { cgroupFile } from '../../../containers/runtime/cgroups/io/cgroup-files.ts';
import {
  CONTAINER_FILES,
  type ContainerFile,
  type ContainerTexts,
  resourcesOf,
} from '../container-files.ts';
import type { ResourceReader, Resources } from '../types.ts';

const FILES = Object.keys(CONTAINER_FILES[1]) as ContainerFile[];

/**
 * Reads the cgroup and network counters of containers. It keeps six descriptors open per container, which cuts the
 * cost of a reading to a third. An open /proc/PID/net/dev keeps the container's network namespace alive until the next
 * reading finds that its cgroup is gone.
 */
export class ContainerReader implements ResourceReader {
  readonly #mounts: CgroupMounts;
  readonly #cgroupOf: (containerId: string) => string | undefined;
  readonly #opened = new Map<string, ReadonlyMap<keyof ContainerTexts, number>>();
  readonly #buffer = Buffer.allocUnsafe(64 << 10);

  /** `cgroupOf` returns a container's cgroup path, relative to the root of each hierarchy. */
  constructor(mounts: CgroupMounts, cgroupOf: (containerId: string) => string | undefined) {
    this.#mounts = mounts;
    this.#cgroupOf = cgroupOf;
  }

  hasContainer(containerId: string): boolean {
    return this.#opened.has(containerId);
  }

  open(containerId: string, pid: number): void {
    const cgroup = this.#cgroupOf(containerId);
    if (cgroup === undefined) return;
    const descriptors = new Map<keyof ContainerTexts, number>();
    const add = (name: keyof ContainerTexts, path: string) => {
      const descriptor = tryOpen(path);
      if (descriptor !== undefined) descriptors.set(name, descriptor);
    };
    for (const name of FILES) add(name, this.#path(cgroup, name));
    if (descriptors.size === 0) return;
    if (hasOwnNetwork(pid)) {
      add('network', `/proc/${pid}/net/dev`);
      add('snmp', `/proc/${pid}/net/snmp`);
    }
    this.#opened.set(containerId, descriptors);
  }

  read(containerId: string): Resources | undefined {
    const opened = this.#opened.get(containerId);
    if (opened === undefined) return undefined;
    const texts: { -readonly [Name in keyof ContainerTexts]: string } = {};
    try {
      for (const [name, descriptor] of opened) texts[name] = this.#readText(descriptor);
    } catch {
      // ENODEV means that the cgroup was removed while its files were open.
      this.#close(containerId, opened);
      return undefined;
    }
    return resourcesOf(this.#mounts.version, texts);
  }

  keepOnly(containerIds: ReadonlySet<string>): void {
    for (const [id, opened] of this.#opened) if (!containerIds.has(id)) this.#close(id, opened);
  }

  #close(containerId: string, descriptors: ReadonlyMap<string, number>): void {
    for (const descriptor of descriptors.values()) closeSync(descriptor);
    this.#opened.delete(containerId);
  }

  #path(cgroup: string, name: ContainerFile): string {
    const mounts = this.#mounts;
    const { controller, file } = CONTAINER_FILES[mounts.version][name];
    return cgroupFile(mounts, controller, cgroup, file);
  }

  #readText(descriptor: number): string {
    const length = readSync(descriptor, this.#buffer, 0, this.#buffer.length, 0);
    return this.#buffer.toString('latin1', 0, length);
  }
}

function tryOpen(path: string): number | undefined {
  try {
    return openSync(path, 'r');
  } catch {
    return undefined; // The host lacks this controller, or the container has exited.
  }
}

/**
 * Reports whether a process has its own network namespace. Otherwise, the host's traffic would be attributed to the
 * container.
 */
function hasOwnNetwork(pid: number): boolean {
  try {
    return readlinkSync(`/proc/${pid}/ns/net`) !== readlinkSync('/proc/self/ns/net');
  } catch {
    return false;
  }
}
