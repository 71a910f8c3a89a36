import type { ImageProgress, RegistryAuth } from '../../image/types.ts';

export const VOLUME_DRIVER = 'docker.volumedriver/1.0';
export const LOG_DRIVER = 'docker.logdriver/1.0';
export const CSI_CONTROLLER = 'docker.csicontroller/1.0';
export const CSI_NODE = 'docker.csinode/1.0';

/** A list in Docker's JSON, where an omitted list is null. */
type List<T> = readonly T[] | null;
export type Setting = Readonly<{ Description: string; Name: string; Settable: List<string> }>;
export type PluginMount = Setting &
  Readonly<{ Destination: string; Options: List<string>; Source: string | null; Type: string }>;

/** A plugin's config.json, with the keys that the Engine API and registries use. */
export type PluginConfig = Readonly<{
  Args: Setting & Readonly<{ Value: List<string> }>;
  Description: string;
  DockerVersion?: string;
  Documentation: string;
  Entrypoint: List<string>;
  Env: List<Setting & Readonly<{ Value: string | null }>>;
  Interface: Readonly<{ ProtocolScheme?: string; Socket: string; Types: readonly string[] }>;
  IpcHost: boolean;
  Linux: Readonly<{
    AllowAllDevices: boolean;
    Capabilities: List<string>;
    Devices: List<Setting & Readonly<{ Path: string | null }>>;
  }>;
  Mounts: List<PluginMount>;
  Network: Readonly<{ Type: string }>;
  PidHost: boolean;
  PropagatedMount: string;
  User: Readonly<{ GID?: number; UID?: number }>;
  WorkDir: string;
  rootfs?: Readonly<{ diff_ids: List<string>; type: string }>;
}>;

export type Privilege = Readonly<{ Name: string; Description: string; Value: readonly string[] }>;

/** An installed plugin, as stored in plugin.json. */
export type PluginRecord = Readonly<{
  id: string;
  /** The local name, which always has a tag. */
  name: string;
  /** The full reference that the plugin was pulled from or created as. */
  reference: string;
  enabled: boolean;
  /** Name of the subdirectory with the root file system and the blobs. An upgrade replaces it. */
  content: string;
  manifestDigest: string;
  config: PluginConfig;
  /** The values from `docker plugin set`, by `NAME.FIELD`. */
  settings: Readonly<Record<string, string>>;
}>;

/** An installed plugin with the values of `docker plugin set` applied to its configuration. */
export type Plugin = PluginRecord & Readonly<{ effective: PluginConfig }>;

/** An enabled CSI plugin. Its socket does not accept connections while the plugin restarts. */
export type CsiPlugin = Readonly<{
  name: string;
  socket: string;
  controller: boolean;
  node: boolean;
  /** The directory in which the plugin's mounts are visible to the host, as each side names it. */
  propagatedMount: Readonly<{ host: string; plugin: string }>;
}>;

export type Transfer = Readonly<{
  auth: RegistryAuth | undefined;
  onProgress: (line: ImageProgress) => void;
  signal: AbortSignal;
}>;

export type Pull = Transfer & Readonly<{ remote: string; granted: unknown }>;
