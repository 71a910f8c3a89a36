import { ShoalError } from '../errors.ts';
import { isObject } from './fields.ts';

/**
 * Converts between a JSON shape and a value, with decoding and encoding defined in one place. Clients read a spec,
 * change a field and send the whole spec back, so a field that is only decoded or only encoded would lose data.
 *
 * Decoding treats null and a missing field the same, because Go clients use either for an empty value.
 */
export type Codec<T> = Readonly<{
  /** Throws ShoalError `invalid-argument` that names `path` if the JSON has the wrong type. */
  decode(json: unknown, path: string): T;
  /** Returns undefined to omit the field. */
  encode(value: T): unknown;
  /** The JSON type, from which `npm run docs` derives the OpenAPI schemas. Custom codecs can omit it. */
  shape?: Shape | undefined;
}>;

export type Shape =
  | 'string'
  | 'boolean'
  | 'number'
  | Readonly<{ kind: 'integer'; low: number; high: number }>
  | Readonly<{ kind: 'list' | 'map'; item: Shape | undefined }>
  | Readonly<{ kind: 'struct' | 'exact'; table: ShapeTable }>;

type ShapeTable = Readonly<
  Record<string, readonly [jsonName: string, codec: Pick<Codec<unknown>, 'shape'>]>
>;

export function invalidJson(path: string, expected: string, json: unknown): ShoalError {
  const found = json === null ? 'null' : Array.isArray(json) ? 'a list' : `a ${typeof json}`;
  const where = path === '' ? 'the body' : path;
  return new ShoalError(
    'invalid-argument',
    `invalid JSON: ${where} must be ${expected}, not ${found}`,
  );
}

const missing = (json: unknown): json is null | undefined => json === null || json === undefined;

/** Returns a codec that passes values through unchanged and decodes a missing value as `zero`. */
function plain<T extends string | boolean | number>(
  zero: T,
  expected: string,
  accepts: (json: unknown) => json is T,
): Codec<T> {
  return {
    shape: typeof zero as Shape,
    decode(json, path) {
      if (missing(json)) return zero;
      if (!accepts(json)) throw invalidJson(path, expected, json);
      return json;
    },
    encode: (value) => value,
  };
}

export const text = plain('', 'a string', (json): json is string => typeof json === 'string');
export const flag = plain(
  false,
  'true or false',
  (json): json is boolean => typeof json === 'boolean',
);
export const ratio = plain(
  0,
  'a number',
  (json): json is number => typeof json === 'number' && Number.isFinite(json),
);

/**
 * Returns a codec for integers in [low, high]. The widest range is +-(2^53 - 1), which JSON numbers represent exactly.
 */
export function whole(low: number, high: number): Codec<number> {
  return {
    shape: { kind: 'integer', low, high },
    decode(json, path) {
      if (missing(json)) return 0;
      if (typeof json !== 'number') throw invalidJson(path, 'a whole number', json);
      if (!Number.isInteger(json) || json < low || json > high) {
        throw new ShoalError(
          'invalid-argument',
          `invalid JSON: ${path} must be a whole number from ${low} to ${high}, not ${json}`,
        );
      }
      return json;
    },
    encode: (value) => value,
  };
}
export const int64 = whole(-Number.MAX_SAFE_INTEGER, Number.MAX_SAFE_INTEGER);
export const uint64 = whole(0, Number.MAX_SAFE_INTEGER);
export const uint32 = whole(0, 0xffff_ffff);
export const int32 = whole(-0x8000_0000, 0x7fff_ffff);

export function list<T>(item: Codec<T>): Codec<T[]> {
  return {
    shape: { kind: 'list', item: item.shape },
    decode(json, path) {
      if (missing(json)) return [];
      if (!Array.isArray(json)) throw invalidJson(path, 'a list', json);
      return json.map((element, index) => item.decode(element, `${path}[${index}]`));
    },
    encode: (values) => values.map((value) => item.encode(value)),
  };
}

export const texts = list(text);

export function mapOf<T>(item: Codec<T>): Codec<{ [key: string]: T }> {
  return {
    shape: { kind: 'map', item: item.shape },
    decode(json, path) {
      if (missing(json)) return {};
      if (!isObject(json)) throw invalidJson(path, 'an object', json);
      // Use fromEntries instead of assignment, so that a label named __proto__ stays an ordinary key.
      return Object.fromEntries(
        Object.entries(json).map(([key, value]) => [key, item.decode(value, `${path}.${key}`)]),
      );
    },
    encode: (value) =>
      Object.fromEntries(Object.entries(value).map(([key, one]) => [key, item.encode(one)])),
  };
}

export const textMap = mapOf(text);

/** Bytes as standard base64. */
export const base64: Codec<Buffer> = {
  shape: 'string',
  decode(json, path) {
    const encoded = text.decode(json, path);
    if (!/^[A-Za-z0-9+/\r\n]*(?:={1,2}[\r\n]*)?$/.test(encoded)) {
      throw new ShoalError('invalid-argument', `invalid JSON: ${path} must be base64`);
    }
    return Buffer.from(encoded, 'base64');
  },
  encode: (value) => value.toString('base64'),
};

/** Omits empty values when encoding, like Go's `omitempty`. */
export function sparse<T>(inner: Codec<T>): Codec<T> {
  return {
    shape: inner.shape,
    decode: inner.decode,
    encode: (value) => (isEmpty(value) ? undefined : inner.encode(value)),
  };
}

/** Distinguishes an absent value from a zero value, like a pointer field in Go. */
export function maybe<T>(inner: Codec<T>): Codec<T | undefined> {
  return {
    shape: inner.shape,
    decode: (json, path) => (missing(json) ? undefined : inner.decode(json, path)),
    encode: (value) => (value === undefined ? undefined : inner.encode(value)),
  };
}

/** Returns a codec that maps JSON strings to enum values. A missing value decodes to the first entry. */
export function words<T>(table: Readonly<Record<string, T>>): Codec<T> {
  const byName = new Map(Object.entries(table));
  const byValue = new Map(Object.entries(table).map(([name, value]) => [value, name]));
  const [zero] = byName.values();
  return {
    decode(json, path) {
      if (missing(json) || json === '') return zero as T;
      const found = byName.get(text.decode(json, path).toLowerCase());
      if (found === undefined) {
        throw new ShoalError(
          'invalid-argument',
          `${path} must be one of ${[...byName.keys()].join(', ')}, not "${json}"`,
        );
      }
      return found;
    },
    encode: (value) => byValue.get(value),
  };
}

/** Adapts a codec to another value type, keeping the same JSON representation. */
export function via<A, B>(
  inner: Codec<A>,
  decode: (value: A, path: string) => B,
  encode: (value: B) => A,
): Codec<B> {
  return {
    shape: inner.shape,
    decode: (json, path) => decode(inner.decode(json, path), path),
    encode: (value) => inner.encode(encode(value)),
  };
}

export type FieldTable<T> = {
  readonly [K in keyof T]-?: readonly [jsonName: string, codec: Codec<T[K]>];
};

/**
 * Returns a codec for an object, whose fields are encoded in table order. As in Go, names match case-insensitively and
 * unknown fields are ignored. `refused` lists Docker fields that Shoal does not support. A non-empty value in one of
 * them throws `unimplemented` with the field's name, because ignoring it would change the meaning of the request.
 */
export function struct<T extends object>(
  table: FieldTable<T>,
  refused: readonly string[] = [],
): Codec<T> {
  const fields = (Object.entries(table) as [string, readonly [string, Codec<unknown>]][]).map(
    ([key, [name, codec]]) => ({ key, name, lower: name.toLowerCase(), codec }),
  );
  const known = new Set(fields.map(({ lower }) => lower));
  const refusedNames = new Set(refused.map((name) => name.toLowerCase()));
  return {
    shape: { kind: 'struct', table: table as ShapeTable },
    decode(json, path) {
      const prefix = path === '' ? '' : `${path}.`;
      const given = new Map<string, unknown>();
      if (!missing(json)) {
        if (!isObject(json)) throw invalidJson(path, 'an object', json);
        for (const name of Object.keys(json)) {
          const lower = name.toLowerCase();
          if (known.has(lower)) given.set(lower, json[name]);
          else if (refusedNames.has(lower)) refuse(json[name], prefix + name);
        }
      }
      const out: Record<string, unknown> = {};
      for (const { key, name, lower, codec } of fields) {
        out[key] = codec.decode(given.get(lower), prefix + name);
      }
      return out as T;
    },
    encode(value) {
      const out: Record<string, unknown> = {};
      for (const { key, name, codec } of fields) {
        const encoded = codec.encode((value as Record<string, unknown>)[key]);
        if (encoded !== undefined) out[name] = encoded;
      }
      return out;
    },
  };
}

/** Like `struct`, but rejects unknown fields. Use it for types that exist only in Shoal's API. */
export function exact<T extends object>(table: FieldTable<T>): Codec<T> {
  const inner = struct(table);
  const names = Object.values<readonly [string, unknown]>(table).map(([name]) => name);
  const known = new Set(names.map((name) => name.toLowerCase()));
  return {
    shape: { kind: 'exact', table: table as ShapeTable },
    decode(json, path) {
      const unknown = isObject(json)
        ? Object.keys(json).find((name) => !known.has(name.toLowerCase()))
        : undefined;
      if (unknown === undefined) return inner.decode(json, path);
      throw new ShoalError(
        'invalid-argument',
        `${path === '' ? '' : `${path}.`}${unknown} is unknown: expected ${names.join(', ')}`,
      );
    },
    encode: inner.encode,
  };
}

function isEmpty(value: unknown): boolean {
  if (value === undefined || value === '' || value === 0 || value === false) return true;
  if (Array.isArray(value)) return value.length === 0;
  if (value instanceof Uint8Array) return value.length === 0;
  return isObject(value) && Object.keys(value).length === 0;
}

/** Throws for the first non-empty value in `json`. Zero values, as in `{"NoNewPrivileges": false}`, are accepted. */
function refuse(json: unknown, path: string): void {
  if (isObject(json)) {
    for (const [name, value] of Object.entries(json)) refuse(value, `${path}.${name}`);
    return;
  }
  if (missing(json) || json === '' || json === 0 || json === false) return;
  if (Array.isArray(json) && json.length === 0) return;
  throw fieldNotSupported(path);
}

export function fieldNotSupported(path: string): ShoalError {
  return new ShoalError('unimplemented', `this field is not supported yet: ${path}`);
}
