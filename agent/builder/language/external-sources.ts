import {
  familiarRepository,
  parseReference,
  type Reference,
} from '../../../shared/docker/reference.ts';
import { isShoalError, messageOf } from '../../../shared/errors.ts';
import type { FilesFrom } from '../plan-types.ts';
import type { BuildRequest } from '../types.ts';
import { type Platform, platformName } from './platform.ts';
import { dockerfileError } from './source.ts';

/** A source of files other than a step of this Dockerfile. */
export type ExternalSource = Exclude<FilesFrom, { kind: 'step' }>;

/** Resolves a name that is not a stage to `scratch`, a named context or an image. */
export function externalSource(
  name: string,
  platform: Platform,
  request: BuildRequest,
): ExternalSource {
  if (name === 'scratch') return { kind: 'scratch' };
  return (
    namedContext(name, platform, request) ?? {
      kind: 'image',
      reference: checkedReference(name),
      platform: platformName(platform),
    }
  );
}

/** Returns the source that `--build-context` substitutes for a stage or image name, or undefined if there is none. */
export function namedContext(
  name: string,
  platform: Platform,
  { namedContexts }: BuildRequest,
): ExternalSource | undefined {
  if (namedContexts.size === 0 || name === 'context' || name === 'scratch') return undefined;
  const familiar = contextKey(name);
  const keys = [`${familiar}::${platformName(platform)}`, familiar, name.toLowerCase()];
  const key = keys.find((each) => namedContexts.has(each));
  const context = key === undefined ? undefined : namedContexts.get(key);
  if (key === undefined || context === undefined) return undefined;
  if (context.kind !== 'image') return { kind: 'context', name: key };
  if (context.reference === 'scratch') return { kind: 'scratch' };
  return { kind: 'image', reference: context.reference, platform: platformName(platform) };
}

function checkedReference(name: string): string {
  try {
    parseReference(name);
    return name;
  } catch (error) {
    throw dockerfileError(`failed to parse stage name "${name}": ${messageOf(error)}`);
  }
}

/** Returns the key of a named context. It is the short form of an image name, such as `alpine` for `alpine:latest`. */
export function contextKey(name: string): string {
  let reference: Reference;
  try {
    reference = parseReference(name.toLowerCase());
  } catch (error) {
    if (isShoalError(error)) return name.toLowerCase();
    throw error;
  }
  const { tag = 'latest', digest } = reference;
  const tagged = tag === 'latest' ? '' : `:${tag}`;
  return `${familiarRepository(reference)}${tagged}${digest === undefined ? '' : `@${digest}`}`;
}
