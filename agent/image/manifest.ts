import { ShoalError } from '../../shared/errors.ts';
import { asArray, asNumber, asObject, asString } from '../../shared/json/fields.ts';
import type { Descriptor, Platform } from './descriptor.ts';
import type { Image, ImageConfig } from './types.ts';

export const OCI_INDEX = 'application/vnd.oci.image.index.v1+json';
export const OCI_MANIFEST = 'application/vnd.oci.image.manifest.v1+json';
export const OCI_CONFIG = 'application/vnd.oci.image.config.v1+json';
export const OCI_LAYER = 'application/vnd.oci.image.layer.v1.tar';
export const DOCKER_INDEX = 'application/vnd.docker.distribution.manifest.list.v2+json';
export const DOCKER_MANIFEST = 'application/vnd.docker.distribution.manifest.v2+json';

/** Maximum size of a manifest or configuration, which are read into memory. */
export const MAX_DOCUMENT_BYTES = 8 << 20;
export const MAX_LAYERS = 512;

export type { Descriptor, Platform };

type Annotated = Pick<Descriptor, 'annotations'>;
export type Manifest = Readonly<{ config: Descriptor; layers: readonly Descriptor[] }> & Annotated;
export type Index = Readonly<{ manifests: readonly Descriptor[] }> & Annotated;

export function isIndex(mediaType: string): boolean {
  return mediaType === OCI_INDEX || mediaType === DOCKER_INDEX;
}

/** Parses a manifest or index. Throws `invalid-argument` for anything else, including schema 1 manifests. */
export function parseManifest(bytes: Uint8Array): Manifest | Index {
  const json = parseJson(bytes, 'manifest') as Partial<Manifest & Index>;
  const annotated = json.annotations ? { annotations: json.annotations } : {};
  if (Array.isArray(json.manifests) && json.manifests.every(isDescriptor)) {
    return { manifests: json.manifests, ...annotated };
  }
  const { config, layers } = json;
  if (isDescriptor(config) && Array.isArray(layers) && layers.every(isDescriptor)) {
    if (layers.length > MAX_LAYERS) {
      throw new ShoalError('invalid-argument', `the image has too many layers (${layers.length})`);
    }
    return { config, layers, ...annotated };
  }
  throw new ShoalError(
    'invalid-argument',
    'unsupported manifest: only OCI and Docker schema 2 images are supported',
  );
}

/**
 * Returns the media type of a manifest or index. `contentType` is the Content-Type of the response. The document's own
 * `mediaType` field takes precedence, because some registries send a wrong header. Throws if the document is invalid.
 */
export function mediaTypeOf(bytes: Uint8Array, contentType = ''): string {
  const fallback = isIndexDocument(parseManifest(bytes)) ? OCI_INDEX : OCI_MANIFEST;
  const { mediaType } = asObject(parseJson(bytes, 'manifest'));
  if (typeof mediaType === 'string') return mediaType;
  const [type = ''] = contentType.split(';');
  return type.startsWith('application/vnd.') ? type.trim() : fallback;
}

export function isIndexDocument(document: Manifest | Index): document is Index {
  return 'manifests' in document;
}

function isDescriptor(value: unknown): value is Descriptor {
  const candidate = value as Partial<Descriptor> | null | undefined;
  return (
    typeof candidate?.digest === 'string' &&
    /^sha256:[0-9a-f]{64}$/.test(candidate.digest) &&
    typeof candidate.mediaType === 'string' &&
    Number.isSafeInteger(candidate.size) &&
    (candidate.size ?? -1) >= 0
  );
}

/** Architectures that can be given without an operating system, which then defaults to Linux. */
const ARCHITECTURES = new Set(
  '386 amd64 arm arm64 loong64 mips64le ppc64le riscv64 s390x'.split(' '),
);

/** Parses a `--platform` value such as `linux/arm64/v8`. Omitted parts default to the host's. */
export function parsePlatform(raw: string | undefined, host: Platform): Platform {
  if (raw === undefined || raw === '') return host;
  const [os = '', architecture, variant] = raw.toLowerCase().split('/');
  const isKnown = architecture !== undefined || os === 'linux' || ARCHITECTURES.has(toOci(os));
  if (os === '' || raw.split('/').length > 3 || !isKnown) {
    throw new ShoalError('invalid-argument', `"${raw}": unknown operating system or architecture`);
  }
  if (architecture === undefined) {
    return os === 'linux' ? host : { os: 'linux', architecture: toOci(os) };
  }
  return { os, architecture: toOci(architecture), ...(variant ? { variant } : {}) };
}

/** Converts Node's or the kernel's name of an architecture to the OCI name. */
export function toOci(architecture: string): string {
  const names: Record<string, string> = { x64: 'amd64', x86_64: 'amd64', aarch64: 'arm64' };
  return names[architecture] ?? architecture;
}

/**
 * Selects the manifest for a platform from an index, preferring an exact variant match. Throws `not-found` with
 * Docker's message.
 */
export function choosePlatform(index: Index, wanted: Platform): Descriptor {
  const chosen = findPlatform(index, wanted);
  if (chosen === undefined) {
    throw new ShoalError(
      'not-found',
      `no matching manifest for ${wanted.os}/${wanted.architecture}${wanted.variant ? `/${wanted.variant}` : ''} in the manifest list entries`,
    );
  }
  return chosen;
}

/** Like `choosePlatform`, but returns undefined if the index lacks the platform. */
export function findPlatform(index: Index, wanted: Platform): Descriptor | undefined {
  const fitting = index.manifests.filter(
    ({ platform }) =>
      platform?.os === wanted.os && toOci(platform.architecture) === wanted.architecture,
  );
  return fitting.find(({ platform }) => platform?.variant === wanted.variant) ?? fitting[0];
}

/** The parts of an image configuration document that Shoal uses. */
export type ConfigDocument = Readonly<{
  diffIds: readonly string[];
  image: Pick<
    Image,
    'architecture' | 'variant' | 'os' | 'createdAt' | 'author' | 'history' | 'config'
  >;
  /** Id of the parent image of a committed image, or empty if none is recorded. */
  parent: string;
}>;

/**
 * Parses an image configuration. Fields of the wrong type are treated as absent. Lenient parsing is safe, because the
 * layer digests are still verified against the configuration.
 */
export function parseConfig(bytes: Uint8Array): ConfigDocument {
  const raw = asObject(parseJson(bytes, 'image configuration'));
  const config = asObject(raw.config);
  return {
    diffIds: stringArray(asObject(raw.rootfs).diff_ids),
    parent: asString(raw.parent),
    image: {
      architecture: asString(raw.architecture),
      ...(asString(raw.variant) !== '' && { variant: asString(raw.variant) }),
      os: asString(raw.os),
      createdAt: asString(raw.created),
      author: asString(raw.author),
      history: asArray(raw.history)
        .map(asObject)
        .map((step) => ({
          createdAt: asString(step.created),
          createdBy: asString(step.created_by),
          emptyLayer: step.empty_layer === true,
          comment: asString(step.comment),
        })),
      config: {
        env: stringArray(config.Env),
        entrypoint: stringArray(config.Entrypoint),
        cmd: stringArray(config.Cmd),
        workingDir: asString(config.WorkingDir),
        user: asString(config.User),
        exposedPorts: Object.keys(asObject(config.ExposedPorts)),
        volumes: Object.keys(asObject(config.Volumes)),
        labels: Object.fromEntries(
          Object.entries(asObject(config.Labels)).map(([name, value]) => [name, asString(value)]),
        ),
        stopSignal: asString(config.StopSignal),
        healthcheck: parseHealthcheck(asObject(config.Healthcheck)),
        ...(stringArray(config.Shell).length > 0 && { shell: stringArray(config.Shell) }),
        ...(stringArray(config.OnBuild).length > 0 && { onBuild: stringArray(config.OnBuild) }),
        ...(config.ArgsEscaped === true && { argsEscaped: true }),
      },
    },
  };
}

function parseHealthcheck(raw: Readonly<Record<string, unknown>>): ImageConfig['healthcheck'] {
  const test = stringArray(raw.Test);
  if (test.length === 0) return undefined;
  return {
    test: [...test],
    intervalNs: asNumber(raw.Interval),
    timeoutNs: asNumber(raw.Timeout),
    startPeriodNs: asNumber(raw.StartPeriod),
    startIntervalNs: asNumber(raw.StartInterval),
    retries: asNumber(raw.Retries),
  };
}

function stringArray(value: unknown): readonly string[] {
  return asArray(value).filter((each) => typeof each === 'string');
}

export function parseJson(bytes: Uint8Array, what: string): object {
  try {
    const value: unknown = JSON.parse(new TextDecoder('utf-8', { fatal: true }).decode(bytes));
    if (typeof value === 'object' && value !== null) return value;
  } catch {
    // Invalid UTF-8 or JSON gets the same error, below, as a value that is not an object.
  }
  throw new ShoalError('invalid-argument', `the ${what} is not valid JSON`);
}
