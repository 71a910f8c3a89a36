import { parseReference } from '../../../shared/docker/reference.ts';
import { ShoalError } from '../../../shared/errors.ts';
import type { Exporter } from '../../../shared/gen/buildkit/control.ts';
import type { Annotation } from '../../builder/types.ts';
import { notSupported } from '../http/http.ts';

const TYPES = ['moby', 'image', 'local', 'tar', 'docker', 'oci'] as const;

/** One `--output` of a build. */
export type Output = Readonly<{
  type: (typeof TYPES)[number];
  /**
   * Position among the build request's exporters. The client identifies the destination file or directory by this
   * index.
   */
  index: number;
  names: readonly string[];
  push: boolean;
  /** Pushes the manifest without creating a tag in the registry. */
  pushByDigest: boolean;
  /** Allows a registry without TLS, or with an untrusted certificate. */
  isInsecure: boolean;
  rewritesTimes: boolean;
  /** The `source-date-epoch` attribute, in seconds. */
  epoch: string | undefined;
  /**
   * Whether exported files are placed in one directory per platform. By default, that happens only if the build has
   * several platforms.
   */
  splitsPlatforms: boolean | undefined;
  annotations: readonly Annotation[];
  /** Exporter attributes that have no effect in Shoal, as `name=value`. The client receives a warning for each. */
  ignored: readonly string[];
}>;

const IMPLEMENTED = new Set([
  ...['name', 'push', 'push-by-digest', 'registry.insecure', 'rewrite-timestamp'],
  ...['source-date-epoch', 'platform-split', 'tar'],
]);
/** Attributes that the client handles itself, or that only select a storage detail of BuildKit. */
const HINTS = new Set([
  ...['dest', 'context', 'mode', 'prefer-image-digest', 'unpack', 'dangling-name-prefix'],
  ...['buildinfo', 'buildinfo-attrs'],
]);
/** Attribute values that request the exporter's default behavior, and so need no handling. */
const DEFAULTS = new Set([
  ...['compression=gzip', 'force-compression=false', 'oci-mediatypes=true', 'oci-artifact=false'],
  ...['store=true', 'name-canonical=false', 'prefer-nondist-layers=false'],
]);
const ANNOTATION = /^annotation(?:-([a-z-]+))?(?:\[([\w/-]+)\])?\.(\S+)$/;
const LEVELS = ['manifest', 'manifest-descriptor', 'index', 'index-descriptor'] as const;

/**
 * Parses the exporters of a build, before any step runs. Every attribute is implemented, rejected,
 * or listed in `ignored`. Throws ShoalError `invalid-argument` or `unimplemented`.
 */
export function parseOutputs(exporters: readonly Exporter[]): readonly Output[] {
  const outputs = exporters.flatMap((each, index) => (each.type ? parseOutput(each, index) : []));
  if (new Set(outputs.flatMap(({ epoch }) => epoch ?? [])).size > 1) {
    throw notSupported('outputs with different values of source-date-epoch');
  }
  return outputs;
}

/** Parses a boolean as BuildKit does: an empty value means true. Returns undefined for a missing option. */
export function booleanOption(
  options: Readonly<Record<string, string>>,
  name: string,
): boolean | undefined {
  const value = options[name];
  if (value === undefined) return undefined;
  if (/^(|1|t|true)$/i.test(value)) return true;
  if (/^(0|f|false)$/i.test(value)) return false;
  throw invalid(`invalid value "${value}" for ${name}: use true or false`);
}

function parseOutput(exporter: Exporter, index: number): Output {
  const { attrs } = exporter;
  const type = TYPES.find((each) => each === exporter.type);
  if (type === undefined) throw notSupported(`the output type=${exporter.type}`);
  if (booleanOption(attrs, 'tar') === false) {
    throw notSupported(`the output type=${type},tar=false: export an archive and unpack it`);
  }
  const isStored = type === 'moby' || type === 'image';
  const names = [...new Set((attrs.name ?? '').split(',').filter((name) => name !== ''))];
  if (type !== 'local' && type !== 'tar') for (const name of names) parseReference(name);
  const wantsPush = booleanOption(attrs, 'push') ?? false;
  const push = wantsPush && isStored;
  if (push && names.length === 0) throw invalid('tag is needed when pushing to registry');
  const entries = Object.entries(attrs).sort(([a], [b]) => (a < b ? -1 : 1));
  const ignored = entries
    .filter(([name]) => !IMPLEMENTED.has(name) && !HINTS.has(name) && !ANNOTATION.test(name))
    .map(([name, value]) => `${name}=${value}`)
    .filter((attribute) => !DEFAULTS.has(attribute));
  return {
    type,
    index,
    names,
    push,
    pushByDigest: booleanOption(attrs, 'push-by-digest') ?? false,
    isInsecure: booleanOption(attrs, 'registry.insecure') ?? false,
    rewritesTimes: booleanOption(attrs, 'rewrite-timestamp') ?? false,
    epoch: attrs['source-date-epoch'] || undefined,
    splitsPlatforms: booleanOption(attrs, 'platform-split'),
    annotations: entries.flatMap(([name, value]) => annotationOf(name, value) ?? []),
    ignored: wantsPush && !push ? [...ignored, 'push=true'] : ignored,
  };
}

/** Parses `annotation-LEVEL[PLATFORM].KEY`. Returns undefined for other attributes. */
function annotationOf(name: string, value: string): Annotation | undefined {
  const [, given = 'manifest', platform = '', key] = ANNOTATION.exec(name) ?? [];
  if (key === undefined) return undefined;
  const level = LEVELS.find((each) => each === given);
  if (level === undefined) throw invalid(`unrecognized annotation type ${given}`);
  if (level === 'index-descriptor') throw notSupported('annotations of type index-descriptor');
  return { level, platform, key, value };
}

function invalid(message: string): ShoalError {
  return new ShoalError('invalid-argument', message);
}
