// The form in which the plan sees a service. `json-view.ts` derives it from the Engine API, and `stored-view.ts` from the store.

import type { StringMap } from '../../docker/api/common.ts';

export type ServiceMode = 'replicated' | 'global' | 'replicated-job' | 'global-job';

export type MountView = Readonly<{
  /** `volume`, `bind`, `tmpfs` or `cluster`. */
  type: string;
  /** Empty for an anonymous volume. It can contain templates. */
  source: string;
  /** A normalized absolute path. */
  target: string;
  subpath: string;
  isReadOnly: boolean;
  /** Whether a deployment has added the mount for a `VOLUME` of the image. */
  isOfImage: boolean;
  /** Empty for the local driver. */
  driver: string;
  driverOptions: StringMap;
  /** The settings that do not select the data. They are only compared. */
  options: unknown;
}>;

export type PortView = Readonly<{
  /** 0 if the managers choose the port. */
  published: number;
  target: number;
  protocol: string;
  /** Empty if the port is published on all addresses. */
  addresses: readonly string[];
}>;

/** A mounted secret or config. `name` includes its version. */
export type FileView = Readonly<{ name: string; target: string; options: unknown }>;

export type Capacity = Readonly<{ nanoCpus: number; memoryBytes: number }>;

export type ServiceView = Readonly<{
  name: string;
  labels: StringMap;
  mode: ServiceMode;
  /** The replicas of a service or the completions of a job. Undefined for a global mode. */
  replicas: number | undefined;
  isAutoscaled: boolean;
  image: string;
  /** The arguments of the entrypoint, which a Compose file calls `command`. */
  args: readonly string[];
  /** Entries of the form `NAME=value`. */
  env: readonly string[];
  /** Empty for the default. */
  hostname: string;
  hasReadOnlyRoot: boolean;
  mounts: readonly MountView[];
  ports: readonly PortView[];
  secrets: readonly FileView[];
  configs: readonly FileView[];
  constraints: readonly string[];
  /** 0 for no limit. */
  maxReplicasPerNode: number;
  /** Whether a fixed port is published in host mode, so that a node can run only one task. */
  hasHostPort: boolean;
  /** The reservations of one task. */
  reservations: Capacity;
  /** The values of all fields, by the name of the setting that they belong to. They are only compared. */
  settings: ReadonlyMap<string, unknown>;
}>;

/** Names the setting of each field of a type. A field without an entry is a compile error. */
export type SettingTable<T> = {
  readonly [K in keyof Required<T>]: string | SettingTable<NonNullable<T[K]>>;
};

type AnyTable = Readonly<{ [field: string]: string | AnyTable }>;

/** The type of the rest of an object after all of its fields were destructured. */
export type NoFields = Readonly<Record<string, never>>;

/** Groups the fields of a spec by their settings. A field that only a newer daemon knows is a setting of its own. */
export function settingsOf(spec: object, table: AnyTable): Map<string, unknown> {
  const settings = new Map<string, Record<string, unknown>>();
  const visit = (owner: object, names: AnyTable, prefix: string): void => {
    for (const [field, value] of Object.entries(owner)) {
      const name = (Object.hasOwn(names, field) ? names[field] : undefined) ?? field;
      if (value === undefined || value === null || (Array.isArray(value) && value.length === 0))
        continue;
      if (typeof name === 'string')
        settings.set(name, { ...settings.get(name), [prefix + field]: value });
      else visit(value, name, `${prefix}${field}.`);
    }
  };
  visit(spec, table, '');
  return settings;
}

export const isJob = ({ mode }: ServiceView): boolean => mode.endsWith('-job');

/** Reports whether a service can run several tasks at once. */
export const hasSeveralTasks = ({ replicas = 2, isAutoscaled }: ServiceView): boolean =>
  replicas > 1 || isAutoscaled;

/** Returns the values of a service's variables by name. */
export function variablesOf({ env }: Pick<ServiceView, 'env'>): Map<string, string> {
  return new Map(
    env.map((entry) => {
      const [name = '', value = ''] = entry.split(/=(.*)/s);
      return [name, value];
    }),
  );
}
