/** Returns the mount points in the contents of /proc/self/mountinfo. */
export function mountPoints(mountinfo: string): string[] {
  return mountinfo.split('\n').map((line) => {
    const target = line.split(' ')[4] ?? '';
    return target.replace(/\\(\d{3})/g, (_, code) => String.fromCharCode(Number.parseInt(code, 8)));
  });
}

/** Reports whether the contents of /proc/self/mountinfo list a mount at `path`. */
export function hasMountAt(mountinfo: string, path: string): boolean {
  return mountPoints(mountinfo).includes(path);
}

/** Returns the ID and the device number of the topmost mount at `path`. All mounts of a file system have the same device. */
export function mountAt(
  mountinfo: string,
  path: string,
): Readonly<{ id: string; device: string }> | undefined {
  const line = mountinfo.split('\n')[mountPoints(mountinfo).lastIndexOf(path)];
  if (line === undefined) return undefined;
  const [id = '', , device = ''] = line.split(' ');
  return { id, device };
}
