import type { LogDriver } from '../../../../shared/gen/shoal/v1/objects.ts';
import {
  type Codec,
  flag,
  int64,
  list,
  mapOf,
  maybe,
  sparse,
  struct,
  text,
  textMap,
  texts,
  uint32,
} from '../../../../shared/json/codec.ts';
import { isObject } from '../../../../shared/json/fields.ts';
import { driverConfig } from '../../common/docker-json.ts';
import type { DockerJson } from '../../runtime/standalone-record.ts';

// Codecs for the JSON types that Docker uses in container requests.

/** A Go set, which is encoded as an object whose values are empty objects. */
export const nameSet: Codec<string[]> = {
  decode: (json, path) => Object.keys(mapOf(anyJson).decode(json, path)),
  encode: (names) =>
    names.length > 0 ? Object.fromEntries(names.map((name) => [name, {}])) : null,
};

export const anyJson: Codec<unknown> = { decode: (json) => json, encode: (value) => value };

/** A command. Clients can send a string instead of a one-element list. */
export const command: Codec<string[]> = {
  decode: (json, path) => (typeof json === 'string' ? [json] : nullable(text).decode(json, path)),
  encode: (value) => nullable(text).encode(value),
};

/** A list that is encoded as null when it is empty, like a nil slice in Go. */
export function nullable<T>(item: Codec<T>): Codec<T[]> {
  const inner = list(item);
  return {
    decode: inner.decode,
    encode: (values) => (values.length === 0 ? null : inner.encode(values)),
  };
}

/** Returns a field of a request's original JSON. As in Go, the name is case-insensitive and the last field wins. */
export function sentField(sent: unknown, name: string): unknown {
  const fields = Object.entries(isObject(sent) ? sent : {});
  return fields.findLast(([each]) => each.toLowerCase() === name.toLowerCase())?.[1];
}

/**
 * Returns `encoded` with its empty lists and maps in the form that the client used. Each empty field in `names` becomes
 * `[]` or `{}` if the original request `sent` had it that way, and null otherwise.
 */
export function withEmptiesOf(
  sent: unknown,
  encoded: unknown,
  names: readonly string[],
): DockerJson {
  const isEmpty = (value: unknown) => Object.keys(value ?? {}).length === 0;
  const result = { ...(encoded as DockerJson) };
  for (const name of names.filter((each) => isEmpty(result[each]))) {
    const value = sentField(sent, name);
    result[name] = typeof value === 'object' && isEmpty(value) ? value : null;
  }
  return result;
}

export type MountRequest = {
  type: string;
  source: string;
  target: string;
  readOnly: boolean;
  consistency: string;
  bind: BindRequest | undefined;
  volume: VolumeMountRequest | undefined;
  tmpfs: TmpfsRequest | undefined;
  image: { subpath: string } | undefined;
};
export type BindRequest = {
  propagation: string;
  nonRecursive: boolean;
  createMountpoint: boolean;
  readOnlyNonRecursive: boolean;
  readOnlyForceRecursive: boolean;
};
export type VolumeMountRequest = {
  noCopy: boolean;
  labels: { [key: string]: string };
  subpath: string;
  driver: LogDriver | undefined;
};
type TmpfsRequest = { sizeBytes: number; mode: number; options: string[][] };

export const mount = struct<MountRequest>(
  {
    type: ['Type', sparse(text)],
    source: ['Source', sparse(text)],
    target: ['Target', sparse(text)],
    readOnly: ['ReadOnly', sparse(flag)],
    consistency: ['Consistency', sparse(text)],
    bind: [
      'BindOptions',
      maybe(
        struct<BindRequest>({
          propagation: ['Propagation', sparse(text)],
          nonRecursive: ['NonRecursive', sparse(flag)],
          createMountpoint: ['CreateMountpoint', sparse(flag)],
          readOnlyNonRecursive: ['ReadOnlyNonRecursive', sparse(flag)],
          readOnlyForceRecursive: ['ReadOnlyForceRecursive', sparse(flag)],
        }),
      ),
    ],
    volume: [
      'VolumeOptions',
      maybe(
        struct<VolumeMountRequest>({
          noCopy: ['NoCopy', sparse(flag)],
          labels: ['Labels', sparse(textMap)],
          subpath: ['Subpath', sparse(text)],
          driver: ['DriverConfig', maybe(driverConfig)],
        }),
      ),
    ],
    tmpfs: [
      'TmpfsOptions',
      maybe(
        struct<TmpfsRequest>({
          sizeBytes: ['SizeBytes', sparse(int64)],
          mode: ['Mode', sparse(uint32)],
          options: ['Options', sparse(list(texts))],
        }),
      ),
    ],
    image: ['ImageOptions', maybe(struct<{ subpath: string }>({ subpath: ['Subpath', text] }))],
  },
  ['ClusterOptions'],
);
