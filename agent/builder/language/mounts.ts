import { parseSize } from '../../../shared/docker/size.ts';
import type { FilesFrom, RunMount } from '../plan-types.ts';
import { didYouMean } from './flags.ts';
import { inDirectory, insideRoot } from './paths.ts';
import { dockerfileError } from './source.ts';

/** Expands the variables in one value. */
export type ExpandValue = (text: string) => string;

/**
 * Returns the stage, image or context in a mount's `from` field, or '' if there is none. The field cannot contain
 * variables.
 */
export function mountSource(raw: string): string {
  const from = fieldsOf(raw).findLast(([key]) => key === 'from')?.[1] ?? '';
  if (/\$./.test(from)) {
    throw dockerfileError("'from' doesn't support variable expansion, define alias stage instead");
  }
  return from;
}

/**
 * Parses a `RUN --mount` value such as `type=cache,target=/root/.cache`. `from` is the resolved result of
 * `mountSource`.
 */
export function parseMount(
  raw: string,
  expand: ExpandValue,
  workingDir: string,
  from: FilesFrom | undefined,
): RunMount {
  const fields = readFields(raw, expand);
  const kind = kindOf(fields.get('type'));
  for (const key of fields.keys()) {
    const allowed = KEYS[key];
    if (allowed === undefined) {
      throw dockerfileError(
        `unexpected key '${key}' in '${raw}'${didYouMean(key, Object.keys(KEYS))}`,
      );
    }
    if (!allowed.includes(kind)) {
      throw dockerfileError(`unexpected key '${key}' for mount type '${kind}'`);
    }
  }
  const source = insideRoot(fields.get('source') ?? '');
  const target = () => targetOf(fields, workingDir);
  const isReadOnly = isSet(fields, 'readonly');
  switch (kind) {
    case 'bind':
      return {
        kind,
        from: from ?? { kind: 'context', name: '' },
        source,
        target: target(),
        isWritable: isReadOnly === false,
      };
    case 'cache':
      return {
        kind,
        id: fields.get('id') || inDirectory('/', fields.get('target') ?? ''),
        target: target(),
        sharing: sharingOf(fields.get('sharing')),
        isReadOnly: isReadOnly === true,
        ...(from === undefined ? {} : { from }),
        source,
        ...ownerOf(fields, 0o755),
      };
    case 'tmpfs':
      return { kind, target: target(), ...sizeOf(fields.get('size')) };
    case 'secret':
      return secretOf(fields, workingDir);
    case 'ssh':
      return {
        kind,
        id: fields.get('id') || 'default',
        target: fields.has('target') ? target() : '/run/buildkit/ssh_agent.0',
        isRequired: isSet(fields, 'required') === true,
        ...ownerOf(fields, 0o600),
      };
  }
}

type Kind = RunMount['kind'];
type Fields = ReadonlyMap<string, string>;

const ALL: readonly Kind[] = ['bind', 'cache', 'tmpfs', 'secret', 'ssh'];
const CLIENTS: readonly Kind[] = ['secret', 'ssh'];
const OWNED: readonly Kind[] = ['cache', ...CLIENTS];

/** The mount types that accept each key. A type also accepts the keys that other builders ignore for that type. */
const KEYS: Readonly<Record<string, readonly Kind[]>> = {
  type: ALL,
  from: ['bind', 'cache', 'tmpfs', 'ssh'],
  source: ['bind', 'cache', 'tmpfs', 'secret'],
  target: ALL,
  readonly: ALL,
  id: ALL,
  sharing: ['cache'],
  required: CLIENTS,
  size: ['tmpfs'],
  mode: OWNED,
  uid: OWNED,
  gid: OWNED,
  env: ALL,
};

/** Aliases of keys. `readwrite` is the inverse of `readonly`. */
const ALIASES: Readonly<Record<string, string>> = {
  src: 'source',
  dst: 'target',
  destination: 'target',
  ro: 'readonly',
  rw: 'readwrite',
};
const SWITCHES = new Set(['readonly', 'readwrite', 'required']);

function fieldsOf(raw: string): [string, string | undefined][] {
  return raw.split(',').map((field) => {
    const equals = field.indexOf('=');
    const key = field.slice(0, equals < 0 ? undefined : equals).toLowerCase();
    const value = equals < 0 ? undefined : field.slice(equals + 1);
    return [Object.hasOwn(ALIASES, key) ? (ALIASES[key] ?? key) : key, value];
  });
}

function readFields(raw: string, expand: ExpandValue): Fields {
  const fields = new Map<string, string>();
  for (const [key, value] of fieldsOf(raw)) {
    if (value === undefined && !SWITCHES.has(key)) {
      throw dockerfileError(`invalid field '${key}' must be a key=value pair`);
    }
    const text = value === undefined ? 'true' : expand(value);
    if (key === 'readwrite') fields.set('readonly', String(!isTrue(key, text)));
    else fields.set(key, text);
  }
  return fields;
}

function kindOf(word = 'bind'): Kind {
  const kind = ALL.find((each) => each === word.toLowerCase());
  if (kind === undefined) {
    throw dockerfileError(`unsupported mount type "${word}"${didYouMean(word, ALL)}`);
  }
  return kind;
}

function isSet(fields: Fields, key: string): boolean | undefined {
  const text = fields.get(key);
  return text === undefined ? undefined : isTrue(key, text);
}

function isTrue(key: string, text: string): boolean {
  if (/^(1|t|true)$/i.test(text)) return true;
  if (/^(0|f|false)$/i.test(text)) return false;
  throw dockerfileError(`invalid value for ${key}: ${text}`);
}

/** Returns the absolute mount target, which defaults to the working directory. */
function targetOf(fields: Fields, workingDir: string): string {
  const path = inDirectory(workingDir, fields.get('target') ?? '');
  if (path === '/') throw dockerfileError('invalid mount target "/"');
  return path;
}

function sharingOf(word = 'shared'): 'shared' | 'private' | 'locked' {
  const all = ['shared', 'private', 'locked'] as const;
  const sharing = all.find((each) => each === word.toLowerCase());
  if (sharing === undefined) {
    throw dockerfileError(`unsupported sharing value "${word}"${didYouMean(word, all)}`);
  }
  return sharing;
}

function secretOf(fields: Fields, workingDir: string): RunMount {
  const { source, id } = { source: fields.get('source'), id: fields.get('id') };
  const target = fields.get('target') || undefined;
  const env = fields.get('env');
  if (source && id) throw dockerfileError("both source and id can't be set");
  const name = source || id || target?.split('/').at(-1);
  if (!name) throw dockerfileError('invalid secret mount. one of source, target required');
  const path = target ?? (env === undefined ? `/run/secrets/${name.split('/').at(-1)}` : undefined);
  return {
    kind: 'secret',
    id: name,
    ...(path === undefined ? {} : { target: inDirectory(workingDir, path) }),
    ...(env === undefined ? {} : { env: env || name }),
    isRequired: isSet(fields, 'required') === true,
    ...ownerOf(fields, 0o400),
  };
}

function ownerOf(fields: Fields, mode: number): { mode: number; uid: number; gid: number } {
  return {
    mode: numberOf(fields, 'mode', 8) ?? mode,
    uid: numberOf(fields, 'uid', 10) ?? 0,
    gid: numberOf(fields, 'gid', 10) ?? 0,
  };
}

function numberOf(fields: Fields, key: string, radix: 8 | 10): number | undefined {
  const text = fields.get(key);
  if (text === undefined) return undefined;
  const value = (radix === 8 ? /^[0-7]{1,11}$/ : /^\d{1,10}$/).test(text)
    ? parseInt(text, radix)
    : -1;
  if (value < 0 || value > 0xffff_ffff) throw dockerfileError(`invalid value ${text} for ${key}`);
  return value;
}

function sizeOf(text: string | undefined): { sizeBytes?: number } {
  if (text === undefined) return {};
  const sizeBytes = parseSize(text);
  if (sizeBytes === undefined) throw dockerfileError(`invalid value for size: ${text}`);
  return sizeBytes === 0 ? {} : { sizeBytes };
}
