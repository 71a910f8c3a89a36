import { ShoalError } from '../errors.ts';

/** A parsed, fully qualified image reference, such as `docker.io/library/web:1@sha256:...`. */
export type Reference = Readonly<{
  domain: string;
  path: string;
  tag: string | undefined;
  digest: string | undefined;
}>;

/** The parts of `name[:tag][@digest]` as they are written. */
type ReferenceParts = Readonly<{
  name: string;
  tag: string | undefined;
  digest: string | undefined;
}>;

export const DEFAULT_DOMAIN = 'docker.io';
const LEGACY_DEFAULT_DOMAIN = 'index.docker.io';
const OFFICIAL_PREFIX = 'library/';
const DEFAULT_TAG = 'latest';
const MAX_PATH_LENGTH = 255;

const HOST_AND_PORT = /^(?:([a-zA-Z0-9.-]+)|\[[a-fA-F0-9:]+\])(?::\d+)?$/;
const PATH_COMPONENT = /^[a-z0-9]+(?:(?:\.|__?|-+)[a-z0-9]+)*$/;
const TAG = /^\w[\w.-]{0,127}$/;
const IMAGE_ID = /^[0-9a-f]{64}$/;
const SHA256_DIGEST = /^sha256:[0-9a-f]{64}$/;
const ANY_DIGEST = /^[a-z0-9]+(?:[+._-][a-z0-9]+)*:[0-9a-fA-F]{32,}$/;

/**
 * Parses an image reference like the docker CLI. `web` means `docker.io/library/web`, and the first component is a
 * registry only if it looks like a host name. A digest must be SHA-256, which is the only algorithm that the image store
 * verifies. Throws `invalid-argument` with Docker's messages.
 */
export function parseReference(text: string): Reference {
  if (IMAGE_ID.test(text)) {
    throw invalid(`invalid repository name (${text}), cannot specify 64-byte hexadecimal strings`);
  }
  const reference = qualifyReference(text);
  const { domain, path } = reference;
  if (path !== path.toLowerCase()) {
    throw invalid(`invalid reference format: repository name (${path}) must be lowercase`);
  }
  const hasBadHostLabel = /\.[.-]|-\./.test(domain);
  if (!isWellFormed(reference, SHA256_DIGEST) || hasBadHostLabel) {
    throw invalid('invalid reference format');
  }
  if (path.length > MAX_PATH_LENGTH) {
    throw invalid(`repository name must not be more than ${MAX_PATH_LENGTH} characters`);
  }
  return reference;
}

/**
 * Reports whether a service can name this image. Besides everything that `parseReference` accepts, this allows an image
 * ID, any digest algorithm and a host name with malformed labels. Stored services can have these and must stay valid.
 */
export function isServiceImage(text: string): boolean {
  const reference = qualifyReference(text);
  return isWellFormed(reference, ANY_DIGEST) && familiarPath(reference).length <= MAX_PATH_LENGTH;
}

/** Splits a reference without validating it. */
export function splitReference(text: string): ReferenceParts {
  const [named, digest] = splitAt(text, text.indexOf('@'));
  // A colon after the last slash starts a tag. An earlier colon starts a port.
  const [name, tag] = splitAt(named, named.indexOf(':', named.lastIndexOf('/') + 1));
  return { name, tag, digest };
}

/** Splits a reference and adds the default registry and `library/`, without validating it. */
export function qualifyReference(text: string): Reference {
  const { name, tag, digest } = splitReference(text);
  const [first, rest] = splitAt(name, name.indexOf('/'));
  const looksLikeHost =
    /[.:]/.test(first) || first === 'localhost' || first !== first.toLowerCase();
  const [host, path] = rest !== undefined && looksLikeHost ? [first, rest] : [DEFAULT_DOMAIN, name];
  const domain = host === LEGACY_DEFAULT_DOMAIN ? DEFAULT_DOMAIN : host;
  const isOfficial = domain === DEFAULT_DOMAIN && !path.includes('/');
  return { domain, path: isOfficial ? OFFICIAL_PREFIX + path : path, tag, digest };
}

/** Returns the name under which containerd stores an image. If the reference has a digest, its tag is dropped. */
export function normalizedName(reference: Reference): string {
  return `${reference.domain}/${reference.path}${versionSuffix(reference)}`;
}

/** Returns the short repository name, without the default registry and `library/`. */
export function familiarRepository(reference: Reference): string {
  const { domain, path } = reference;
  return domain === DEFAULT_DOMAIN ? familiarPath(reference) : `${domain}/${path}`;
}

/** Returns the short name, such as `web:1`, or `web@sha256:...` if the reference has a digest. */
export function familiarName(reference: Reference): string {
  return familiarRepository(reference) + versionSuffix(reference);
}

/** Returns the short name with both tag and digest, for use in messages. */
export function familiarReference(reference: Reference): string {
  const { tag, digest } = reference;
  const extraTag = tag !== undefined && digest !== undefined ? `:${tag}` : '';
  return familiarRepository(reference) + extraTag + versionSuffix(reference);
}

/** Returns the `sha256:...` digest of a reference, or undefined if it has none. */
export function digestOfName(text: string): string | undefined {
  const { digest = '' } = splitReference(text);
  return SHA256_DIGEST.test(digest) ? digest : undefined;
}

/** Adds `:latest` to a reference that has neither a tag nor a digest. */
export function withTag(text: string): string {
  return splitReference(text).name === text ? `${text}:${DEFAULT_TAG}` : text;
}

export function withoutDigest(text: string): string {
  return splitAt(text, text.indexOf('@'))[0];
}

/**
 * Reports whether two references are equivalent, such as `docker.io/library/web` and `web:latest`. The docker CLI sends
 * the short form regardless of what a file contains.
 */
export function isSameImageName(a: string, b: string): boolean {
  return familiarReference(qualifyReference(a)) === familiarReference(qualifyReference(b));
}

/** Returns the fully qualified repository of a reference, for example `docker.io/library/web` for `web:1`. */
export function repositoryOf(text: string): string {
  const { domain, path } = qualifyReference(text);
  return `${domain}/${path}`;
}

/** Returns the name of an official Docker Hub image, such as `mysql`, or undefined for a reference of another repository. */
export function officialImageName(text: string): string | undefined {
  const reference = qualifyReference(text);
  const name = familiarPath(reference);
  return name === reference.path ? undefined : name;
}

function isWellFormed({ domain, path, tag, digest }: Reference, digestSyntax: RegExp): boolean {
  return (
    isDomain(domain) &&
    path.split('/').every((component) => PATH_COMPONENT.test(component)) &&
    (tag === undefined || TAG.test(tag)) &&
    (digest === undefined || digestSyntax.test(digest))
  );
}

function isDomain(domain: string): boolean {
  const match = HOST_AND_PORT.exec(domain);
  // Docker's grammar also accepts `my_host.example`, because that is a valid path component.
  return match === null ? PATH_COMPONENT.test(domain) : !/^[.-]|[.-]$/.test(match[1] ?? '');
}

function familiarPath({ domain, path }: Reference): string {
  const isOfficial =
    domain === DEFAULT_DOMAIN &&
    path.startsWith(OFFICIAL_PREFIX) &&
    !path.includes('/', OFFICIAL_PREFIX.length);
  return isOfficial ? path.slice(OFFICIAL_PREFIX.length) : path;
}

function versionSuffix({ tag = DEFAULT_TAG, digest }: Reference): string {
  return digest === undefined ? `:${tag}` : `@${digest}`;
}

/** Returns the text before and after the separator at `index`, or only the whole text if `index` is -1. */
function splitAt(text: string, index: number): [string, string | undefined] {
  return index < 0 ? [text, undefined] : [text.slice(0, index), text.slice(index + 1)];
}

function invalid(message: string): ShoalError {
  return new ShoalError('invalid-argument', message);
}
