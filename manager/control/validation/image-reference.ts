import { invalid } from '../../model/refuse.ts';

const MAX_LENGTH = 512;
const MAX_NAME_LENGTH = 255;
const DOMAIN = /^(?:[a-zA-Z0-9](?:[a-zA-Z0-9.-]*[a-zA-Z0-9])?|\[[0-9a-fA-F:]+\])(?::\d{1,5})?$/;
const COMPONENT = /^[a-z0-9]+(?:(?:\.|__?|-+)[a-z0-9]+)*$/;
const TAG = /^\w[\w.-]{0,127}$/;
const DIGEST = /^[a-z0-9]+(?:[+._-][a-z0-9]+)*:[0-9a-fA-F]{32,}$/;

/**
 * Validates the syntax `[domain/]path[:tag][@digest]` of the OCI distribution specification. Whether the image exists
 * is checked only when a node pulls it.
 */
export function checkImageReference(image: string): void {
  if (image === '') throw invalid('ContainerSpec: image reference must be provided');
  if (image.length > MAX_LENGTH || !isReference(image)) {
    throw invalid(`ContainerSpec: "${image.slice(0, MAX_LENGTH)}" is not a valid repository/tag`);
  }
}

function isReference(image: string): boolean {
  const [named = '', digest, ...more] = image.split('@');
  if (more.length > 0 || (digest !== undefined && !DIGEST.test(digest))) return false;
  const lastSlash = named.lastIndexOf('/');
  const colon = named.indexOf(':', lastSlash + 1); // A colon before the last slash starts a port, not a tag.
  const name = colon < 0 ? named : named.slice(0, colon);
  if (colon >= 0 && !TAG.test(named.slice(colon + 1))) return false;
  if (name.length > MAX_NAME_LENGTH) return false;
  const parts = name.split('/');
  const [first = ''] = parts;
  // As in Docker, the first component is a registry if it looks like a host name.
  const hasDomain = parts.length > 1 && (/[.:[]/.test(first) || first === 'localhost');
  if (hasDomain && !DOMAIN.test(first)) return false;
  return (hasDomain ? parts.slice(1) : parts).every((part) => COMPONENT.test(part));
}
