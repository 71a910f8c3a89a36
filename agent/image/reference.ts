import { ShoalError } from '../../shared/errors.ts';

/** A parsed, fully qualified image reference, such as `docker.io/library/web:1@sha256:...`. */
export type Reference = Readonly<{
  domain: string;
  path: string;
  tag: string | undefined;
  digest: string | undefined;
}>;

const DEFAULT_DOMAIN = 'docker.io';
const OFFICIAL = 'library/';
const MAX_NAME_LENGTH = 255;
const DOMAIN =
  /^(?:(?:[a-zA-Z0-9]|[a-zA-Z0-9][a-zA-Z0-9-]*[a-zA-Z0-9])(?:\.(?:[a-zA-Z0-9]|[a-zA-Z0-9][a-zA-Z0-9-]*[a-zA-Z0-9]))*|\[[a-fA-F0-9:]+\])(?::[0-9]+)?$/;
const PATH_PART = /^[a-z0-9]+(?:(?:\.|_|__|-+)[a-z0-9]+)*$/;
const TAG = /^\w[\w.-]{0,127}$/;
const DIGEST = /^sha256:[0-9a-f]{64}$/;

/**
 * Parses an image reference like the docker CLI. `web` means `docker.io/library/web`, and the first component is a
 * registry only if it looks like a host name. Throws `invalid-argument` with Docker's messages.
 */
export function parseReference(raw: string): Reference {
  if (/^[0-9a-f]{64}$/.test(raw)) {
    throw invalid(`invalid repository name (${raw}), cannot specify 64-byte hexadecimal strings`);
  }
  const at = raw.indexOf('@');
  const digest = at < 0 ? undefined : raw.slice(at + 1);
  const rest = at < 0 ? raw : raw.slice(0, at);
  // A colon after the last slash starts a tag. An earlier colon starts a port.
  const colon = rest.indexOf(':', rest.lastIndexOf('/') + 1);
  const tag = colon < 0 ? undefined : rest.slice(colon + 1);
  const { domain, path } = splitDomain(colon < 0 ? rest : rest.slice(0, colon));
  if (path !== path.toLowerCase()) {
    throw invalid(`invalid reference format: repository name (${path}) must be lowercase`);
  }
  const wellFormed =
    DOMAIN.test(domain) &&
    path.split('/').every((part) => PATH_PART.test(part)) &&
    (tag === undefined || TAG.test(tag)) &&
    (digest === undefined || DIGEST.test(digest));
  if (!wellFormed) throw invalid('invalid reference format');
  if (domain.length + path.length + 1 > MAX_NAME_LENGTH) {
    throw invalid(`repository name must not be more than ${MAX_NAME_LENGTH} characters`);
  }
  return { domain, path, tag, digest };
}

/** Returns the name under which containerd stores an image. If the reference has a digest, its tag is dropped. */
export function normalisedName(reference: Reference): string {
  const name = `${reference.domain}/${reference.path}`;
  if (reference.digest !== undefined) return `${name}@${reference.digest}`;
  return `${name}:${reference.tag ?? 'latest'}`;
}

/** Returns the short repository name, without the default registry and `library/`. */
export function familiarRepository({ domain, path }: Reference): string {
  if (domain !== DEFAULT_DOMAIN) return `${domain}/${path}`;
  return path.startsWith(OFFICIAL) && !path.slice(OFFICIAL.length).includes('/')
    ? path.slice(OFFICIAL.length)
    : path;
}

/** Returns the short name, such as `web:1`, or `web@sha256:...` if the reference has a digest. */
export function familiarName(reference: Reference): string {
  const repository = familiarRepository(reference);
  if (reference.digest !== undefined) return `${repository}@${reference.digest}`;
  return `${repository}:${reference.tag ?? 'latest'}`;
}

/** Returns the short name with both tag and digest, for use in messages. */
export function familiarFull(reference: Reference): string {
  const { tag, digest } = reference;
  const tagged = tag === undefined && digest !== undefined ? '' : `:${tag ?? 'latest'}`;
  return `${familiarRepository(reference)}${tagged}${digest === undefined ? '' : `@${digest}`}`;
}

/** Returns the API host for the registry domain in an image reference. */
export function registryName(domain: string): string {
  return domain === DEFAULT_DOMAIN ? 'registry-1.docker.io' : domain;
}

/**
 * Returns the registry domain for a login address from the docker CLI, such as `https://index.docker.io/v1/` or
 * `registry.example:5000`.
 */
export function loginDomain(address: string): string {
  const host = address.replace(/^https?:\/\//, '').replace(/\/.*/s, '');
  return ['', 'index.docker.io', 'registry-1.docker.io'].includes(host) ? DEFAULT_DOMAIN : host;
}

/** Reports whether `host`, with or without a port, is a loopback address. Such registries are treated as insecure. */
export function isLoopback(host: string): boolean {
  const name = host.replace(/:\d+$/, '');
  return name === 'localhost' || name === '[::1]' || /^127(\.\d+){3}$/.test(name);
}

function splitDomain(name: string): { domain: string; path: string } {
  const slash = name.indexOf('/');
  const first = name.slice(0, Math.max(slash, 0));
  const isHost = /[.:]/.test(first) || first === 'localhost' || first !== first.toLowerCase();
  let domain = isHost ? first : DEFAULT_DOMAIN;
  let path = isHost ? name.slice(slash + 1) : name;
  if (domain === 'index.docker.io') domain = DEFAULT_DOMAIN;
  if (domain === DEFAULT_DOMAIN && !path.includes('/')) path = OFFICIAL + path;
  return { domain, path };
}

function invalid(message: string): ShoalError {
  return new ShoalError('invalid-argument', message);
}
