declare global {
  interface JSON {
    /** Creates a value that is serialized verbatim. TypeScript's library does not declare this method yet. */
    rawJSON(text: string): object;
  }
}

/** RLIM_INFINITY in JavaScript, which rounds 2^64 - 1 up to 2^64. */
export const UNLIMITED = 2 ** 64;

/**
 * Serializes an OCI spec. `UNLIMITED` is written as 2^64 - 1, because the OCI runtime parses limits as 64-bit integers
 * and rejects the rounded value.
 */
export function ociJson(value: OciSpec | OciProcess): string {
  // A replacer is several times slower, and most specs have no unlimited value.
  const text = JSON.stringify(value);
  if (!text.includes(String(UNLIMITED))) return text;
  return JSON.stringify(value, (_key, part) =>
    part === UNLIMITED ? JSON.rawJSON('18446744073709551615') : part,
  );
}

/** The subset of the OCI runtime specification (1.0.2) that Shoal uses. */
export type OciSpec = Readonly<{
  ociVersion: string;
  process: OciProcess;
  root: Readonly<{ path: string; readonly: boolean }>;
  hostname: string;
  mounts: readonly OciMount[];
  hooks?: OciHooks;
  annotations?: Readonly<Record<string, string>>;
  linux: Readonly<{
    sysctl: Readonly<Record<string, string>>;
    cgroupsPath: string;
    resources: OciResources;
    namespaces: readonly Readonly<{ type: string; path?: string }>[];
    devices: readonly OciDevice[];
    rootfsPropagation?: string;
    seccomp?: OciSeccomp;
    maskedPaths: readonly string[];
    mountLabel?: string;
    readonlyPaths: readonly string[];
  }>;
}>;

export type OciProcess = Readonly<{
  terminal?: boolean;
  user: OciUser;
  args: readonly string[];
  env: readonly string[];
  cwd: string;
  capabilities: OciCapabilities;
  rlimits?: readonly Readonly<{ type: string; soft: number; hard: number }>[];
  oomScoreAdj?: number;
  noNewPrivileges?: boolean;
  apparmorProfile?: string;
  selinuxLabel?: string;
}>;

export type OciUser = Readonly<{ uid: number; gid: number; additionalGids: readonly number[] }>;

export type OciCapabilities = Readonly<{
  bounding: readonly string[];
  effective?: readonly string[];
  permitted?: readonly string[];
}>;

export type OciMount = Readonly<{
  destination: string;
  type: string;
  source: string;
  options: readonly string[];
}>;

export type OciDevice = Readonly<{
  path: string;
  /** `c` for a character device or `b` for a block device. */
  type: string;
  major: number;
  minor: number;
  fileMode?: number;
  uid?: number;
  gid?: number;
}>;

export type OciHook = Readonly<{
  path: string;
  args?: readonly string[];
  env?: readonly string[];
  timeout?: number;
}>;
/** Hooks by lifecycle stage, such as `createRuntime` or `startContainer`. */
export type OciHooks = Readonly<Record<string, readonly OciHook[]>>;

export type OciDeviceRule = Readonly<{
  allow: boolean;
  type?: string;
  major?: number;
  minor?: number;
  access: string;
}>;

export type OciResources = Readonly<{
  devices: readonly OciDeviceRule[];
  memory?: Readonly<{
    limit?: number;
    reservation?: number;
    /** Limit for memory plus swap. */
    swap?: number;
    swappiness?: number;
    disableOOMKiller?: boolean;
  }>;
  cpu?: Readonly<{
    shares?: number;
    quota?: number;
    period?: number;
    realtimePeriod?: number;
    realtimeRuntime?: number;
    cpus?: string;
    mems?: string;
  }>;
  pids?: Readonly<{ limit: number }>;
  blockIO?: OciBlockIo;
}>;

type OfDevice<Field extends string> = Readonly<
  { major: number; minor: number } & Record<Field, number>
>;

export type OciBlockIo = Readonly<{
  weight?: number;
  weightDevice: readonly OfDevice<'weight'>[];
  throttleReadBpsDevice: readonly OfDevice<'rate'>[];
  throttleWriteBpsDevice: readonly OfDevice<'rate'>[];
  throttleReadIOPSDevice: readonly OfDevice<'rate'>[];
  throttleWriteIOPSDevice: readonly OfDevice<'rate'>[];
}>;

export type OciSeccomp = Readonly<{
  defaultAction: string;
  defaultErrnoRet?: number;
  flags?: readonly string[];
  listenerPath?: string;
  listenerMetadata?: string;
  architectures: readonly string[];
  syscalls: readonly Readonly<{
    names: readonly string[];
    action: string;
    errnoRet?: number;
    args?: readonly Readonly<{ index: number; value: number; valueTwo?: number; op: string }>[];
  }>[];
}>;
