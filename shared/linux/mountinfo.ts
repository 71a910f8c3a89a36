// Parses the contents of /proc/PID/mountinfo, which proc(5) describes.

export type MountEntry = Readonly<{
  /** Changes if the file system is mounted again. */
  id: string;
  /** All mounts of a file system have the same device number. */
  device: string;
  point: string;
  /** The comma-separated options of this mount, such as `rw,nosuid`. */
  options: string;
  /** The propagation tags, such as `shared:7`. */
  tags: readonly string[];
  type: string;
  /** The device, the share, or the map of an automount. */
  source: string;
  /** The comma-separated options of the file system. */
  superOptions: string;
}>;

/** Returns the mounts in the kernel's order. If several have the same mount point, the last one is visible. */
export function parseMountinfo(mountinfo: string): MountEntry[] {
  return mountinfo
    .split('\n')
    .filter(Boolean)
    .map((line) => {
      const fields = line.split(' ');
      const [id = '', , device = '', , escaped = '', options = ''] = fields;
      const separator = fields.indexOf('-', 6);
      return {
        id,
        device,
        point: escaped.replace(/\\(\d{3})/g, (_, code) =>
          String.fromCharCode(Number.parseInt(code, 8)),
        ),
        options,
        tags: fields.slice(6, separator),
        type: fields[separator + 1] ?? '',
        source: fields[separator + 2] ?? '',
        superOptions: fields[separator + 3] ?? '',
      };
    });
}

export function mountPoints(mountinfo: string): string[] {
  return parseMountinfo(mountinfo).map(({ point }) => point);
}

/** Returns the topmost mount at `path`, or undefined if `path` is not a mount point. */
export function mountAt(mountinfo: string, path: string): MountEntry | undefined {
  return parseMountinfo(mountinfo).findLast(({ point }) => point === path);
}

export function hasMountAt(mountinfo: string, path: string): boolean {
  return mountAt(mountinfo, path) !== undefined;
}

/** Returns the kind of the topmost mount at `path`, or `none` if `path` is not a mount point. */
export function mountKind(mountinfo: string, path: string): 'fuse' | 'other' | 'none' {
  const type = mountAt(mountinfo, path)?.type;
  if (type === undefined) return 'none';
  return /^fuse(blk)?(\.|$)/.test(type) ? 'fuse' : 'other';
}

/**
 * Reports whether a writable mount has a disk file system that rejects writes, as ext4 and Btrfs do after an I/O error.
 * Recent kernels mark ext4 with `emergency_ro` instead of `ro`.
 */
export function isWriteDisabled({ type, options, superOptions }: MountEntry): boolean {
  return (
    /^(ext[234]|btrfs)$/.test(type) &&
    options.split(',').includes('rw') &&
    superOptions.split(',').some((option) => option === 'ro' || option === 'emergency_ro')
  );
}

/** Reports whether `path` is `directory` or is inside it. */
export function contains(directory: string, path: string): boolean {
  return directory === '/' || path === directory || path.startsWith(`${directory}/`);
}
