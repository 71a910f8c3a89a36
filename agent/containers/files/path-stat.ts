/** File information for a path in a container. */
export type PathStat = Readonly<{
  /** The file type and permissions, as in `st_mode`. */
  mode: number;
  sizeBytes: number;
  /** RFC 3339, with nanoseconds. */
  modifiedAt: string;
  /** The fully resolved target of a symlink, as an absolute path in the container. Empty for other files. */
  linkTarget: string;
}>;

const KIND = 0o170000;
/** Maps the kernel's mode bits to those of Go's `os.FileMode`. */
const GO_KINDS: ReadonlyMap<number, number> = new Map([
  [0o040000, 2 ** 31], // directory
  [0o120000, 2 ** 27], // symbolic link
  [0o060000, 2 ** 26], // block device
  [0o020000, 2 ** 26 + 2 ** 21], // character device
  [0o010000, 2 ** 25], // named pipe
  [0o140000, 2 ** 24], // socket
]);
const GO_BITS = [
  [0o4000, 2 ** 23], // set user id
  [0o2000, 2 ** 22], // set group id
  [0o1000, 2 ** 20], // sticky
] as const;

/**
 * Parses the stat output of the helper binary in `native/file-tool`. The format is `MODE SIZE SECONDS NANOSECONDS
 * TARGET`.
 */
export function parsePathStat(line: string): PathStat {
  const [, mode = '', size = '', seconds = '', nanoseconds = '', linkTarget = ''] =
    /^([0-7]+) (\d+) (-?\d+) (\d+) ([\s\S]*)$/.exec(line) ?? [];
  if (mode === '') throw new TypeError(`cannot parse output of the shoal-files helper: "${line}"`);
  const fraction = nanoseconds.padStart(9, '0').replace(/0+$/, '');
  const whole = new Date(Number(seconds) * 1_000).toISOString().slice(0, 19);
  return {
    mode: Number.parseInt(mode, 8),
    sizeBytes: Number(size),
    modifiedAt: `${whole}${fraction === '' ? '' : `.${fraction}`}Z`,
    linkTarget,
  };
}

/** Returns the value for the `X-Docker-Container-Path-Stat` header. */
export function pathStatJson(name: string, stat: PathStat): object {
  const { mode, sizeBytes, modifiedAt, linkTarget } = stat;
  const special = GO_BITS.reduce((sum, [bit, go]) => sum + ((mode & bit) === 0 ? 0 : go), 0);
  return {
    name,
    size: sizeBytes,
    mode: (GO_KINDS.get(mode & KIND) ?? 0) + special + (mode & 0o777),
    mtime: modifiedAt,
    linkTarget,
  };
}
