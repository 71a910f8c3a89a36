import { ShoalError } from '../../../shared/errors.ts';
import { asArray, asObject, asString } from '../../../shared/json/fields.ts';
import { readBody } from '../../host/http/io/http.ts';
import { MAX_DOCUMENT_BYTES, parseJson } from '../manifest.ts';
import type { FoundRepository, RegistryAuth } from '../types.ts';
import { credentialSources } from './registry.ts';
import { type RegistryOptions, registryHost } from './registry-host.ts';
import { RegistrySession } from './registry-session.ts';

const HUB = 'docker.io';
const HUB_INDEX = 'index.docker.io';

/**
 * Searches the registry that `term` starts with, or Docker Hub by default. Throws `unavailable` if the registry does
 * not support search, which most do not.
 */
export async function searchRegistry(
  term: string,
  limit: number,
  auth: RegistryAuth | undefined,
  options: RegistryOptions,
  signal: AbortSignal,
): Promise<readonly FoundRepository[]> {
  const { domain, words } = splitTerm(term);
  const name = domain === HUB ? HUB_INDEX : domain;
  const host = await registryHost(name, options);
  const sources = credentialSources(domain, auth, options);
  const session = new RegistrySession(host, 'registry:catalog:search', sources);
  const query = new URLSearchParams({ q: words, n: `${limit}` });
  const response = await session.get(`/v1/search?${query}`, {}, signal);
  const isJson = /json/.test(response.headers['content-type'] ?? '');
  if (response.status === 200 && isJson) {
    return resultsIn(await readBody(response, MAX_DOCUMENT_BYTES));
  }
  response.body.resume();
  if (response.status === 401 || response.status === 403) {
    throw new ShoalError(
      'unauthenticated',
      `unauthorized: ${name} requires authentication for search: log in first`,
    );
  }
  if (response.status === 200 || response.status === 404) {
    throw new ShoalError(
      'unavailable',
      `the registry ${name} does not support search (GET /v1/search)`,
    );
  }
  throw new ShoalError(
    'unavailable',
    `${response.url}: received unexpected HTTP status: ${response.status}`,
  );
}

function splitTerm(term: string): { domain: string; words: string } {
  if (term.includes('://')) {
    throw new ShoalError(
      'invalid-argument',
      `invalid repository name: repository name (${term}) should not have a scheme`,
    );
  }
  const slash = term.indexOf('/');
  const first = term.slice(0, Math.max(slash, 0));
  if (!/[.:]/.test(first) && first !== 'localhost') {
    return { domain: HUB, words: term.replace(/^library\//, '') };
  }
  const isHub = first === HUB || first === HUB_INDEX;
  const words = term.slice(slash + 1);
  if (!URL.canParse(`https://${first}`) || /[@?#\\]/.test(first)) {
    throw new ShoalError('invalid-argument', `"${first}" is not a valid registry host`);
  }
  return { domain: isHub ? HUB : first, words: isHub ? words.replace(/^library\//, '') : words };
}

function resultsIn(body: Buffer): readonly FoundRepository[] {
  const { results } = asObject(parseJson(body, "registry's response"));
  return asArray(results)
    .map(asObject)
    .map((found) => ({
      name: asString(found.name),
      description: asString(found.description),
      stars: typeof found.star_count === 'number' ? found.star_count : 0,
      isOfficial: found.is_official === true,
      isAutomated: found.is_automated === true,
    }));
}
