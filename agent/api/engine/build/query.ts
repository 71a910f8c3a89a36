import { familiarName, parseReference } from '../../../../shared/docker/reference.ts';
import { isObject } from '../../../../shared/json/fields.ts';
import { buildLimits } from '../../../builder/limits.ts';
import type { BuildLimits, BuildRequest } from '../../../builder/types.ts';
import { parsePlatform } from '../../../image/manifest.ts';
import { HttpError, isTrue } from '../../http/http.ts';

/** Parsed query parameters of `POST /build`. */
export type BuildQuery = Readonly<{
  /** 1 for the classic output, or 2 for clients that read BuildKit's progress stream. */
  version: 1 | 2;
  /** Path of the Dockerfile. Defaults to `Dockerfile` if empty. */
  dockerfile: string;
  names: readonly string[];
  remote: string;
  session: string;
  buildId: string;
  /** If true, the output contains only the image id. */
  isQuiet: boolean;
}> &
  Pick<
    BuildRequest,
    | 'target'
    | 'platform'
    | 'args'
    | 'labels'
    | 'noCache'
    | 'pull'
    | 'cacheFrom'
    | 'network'
    | 'extraHosts'
    | 'limits'
    | 'squash'
  >;

/** Placeholder for the host's platform. Parsing only validates the syntax, so the value does not matter. */
const ANY_PLATFORM = { os: 'linux', architecture: 'amd64' };

const LIMITS = {
  memoryBytes: 'memory',
  memorySwapBytes: 'memswap',
  cpuShares: 'cpushares',
  cpuPeriodUs: 'cpuperiod',
  cpuQuotaUs: 'cpuquota',
  shmSizeBytes: 'shmsize',
  cpusetCpus: 'cpusetcpus',
  cpusetMems: 'cpusetmems',
  cgroupParent: 'cgroupparent',
} as const;

/** Parses the query of `POST /build`. Throws HttpError 400, which names the invalid parameter. */
export function parseBuildQuery(query: URLSearchParams): BuildQuery {
  const text = (name: string) => query.get(name) ?? '';
  const flag = (name: string) => isTrue(query.get(name));
  const version = text('version') || '1';
  if (version !== '1' && version !== '2') throw new HttpError(400, `invalid version ${version}`);
  if (!['', 'default'].includes(text('isolation').toLowerCase())) {
    throw new HttpError(400, `Unsupported isolation: "${text('isolation')}"`);
  }
  if (!['', '[]', 'null'].includes(text('outputs'))) {
    throw new HttpError(400, 'outputs other than an image require docker buildx');
  }
  parsePlatform(text('platform'), ANY_PLATFORM);
  return {
    version: version === '1' ? 1 : 2,
    dockerfile: text('dockerfile'),
    names: imageNames(query.getAll('t')),
    remote: text('remote'),
    session: text('session'),
    buildId: text('buildid'),
    isQuiet: flag('q'),
    target: text('target'),
    platform: text('platform'),
    args: record(query, 'buildargs', (value) => value === null || typeof value === 'string'),
    labels: record(query, 'labels', (value) => typeof value === 'string'),
    noCache: flag('nocache'),
    pull: flag('pull'),
    cacheFrom: cacheFrom(query),
    network: text('networkmode'),
    extraHosts: query.getAll('extrahosts').filter(Boolean).map(extraHost),
    limits: limits(query),
    squash: flag('squash'),
  };
}

/** Returns the distinct image names, each with a tag. */
function imageNames(given: readonly string[]): readonly string[] {
  const names = given.filter(Boolean).map((name) => {
    const reference = parseReference(name);
    if (reference.digest !== undefined) {
      throw new HttpError(400, 'build tag cannot contain a digest');
    }
    return familiarName(reference);
  });
  return [...new Set(names)];
}

function limits(query: URLSearchParams): BuildLimits {
  const ulimits = jsonIn(query, 'ulimits') ?? [];
  if (!Array.isArray(ulimits)) throw invalidJson('ulimits', 'expected a list');
  return buildLimits(
    LIMITS,
    (name) => query.get(name) ?? '',
    ulimits.map(ulimit),
    (name, value) => new HttpError(400, `invalid ${name}: "${value}" is not a whole number`),
  );
}

/** Parses one ulimit. Field names are case-insensitive, because clients capitalize them differently. */
function ulimit(value: unknown): { name: string; soft: number; hard: number } {
  const fields = isObject(value) ? Object.entries(value) : [];
  const field = (name: string) => fields.find(([key]) => key.toLowerCase() === name)?.[1];
  const [name, soft, hard] = [field('name'), field('soft'), field('hard')];
  if (typeof name !== 'string' || typeof soft !== 'number') {
    throw invalidJson('ulimits', 'expected Name, Soft and Hard');
  }
  return { name, soft, hard: typeof hard === 'number' ? hard : soft };
}

/** Parses `name:address`. An IPv6 address contains colons too. */
function extraHost(text: string): { name: string; address: string } {
  const [, name = '', address = ''] = /^([^:=]+)[:=](.+)$/.exec(text) ?? [];
  if (name === '') throw new HttpError(400, `bad format for add-host: "${text}"`);
  return { name, address: address.replace(/^\[(.*)\]$/, '$1') };
}

function cacheFrom(query: URLSearchParams): readonly string[] {
  const list = jsonIn(query, 'cachefrom') ?? [];
  if (!Array.isArray(list) || !list.every((each) => typeof each === 'string')) {
    throw invalidJson('cachefrom', 'expected a list of names');
  }
  return list;
}

function record<T>(
  query: URLSearchParams,
  name: string,
  accepts: (value: unknown) => boolean,
): Readonly<Record<string, T>> {
  const value = jsonIn(query, name) ?? {};
  if (!isObject(value) || !Object.values(value).every(accepts)) {
    throw invalidJson(name, 'expected an object with string values');
  }
  return value as Record<string, T>;
}

function jsonIn(query: URLSearchParams, name: string): unknown {
  const raw = query.get(name) ?? '';
  if (raw === '') return undefined;
  try {
    return JSON.parse(raw);
  } catch (cause) {
    const reason = cause instanceof Error ? cause.message : String(cause);
    throw new HttpError(400, `invalid ${name}: ${reason}`, { cause });
  }
}

function invalidJson(name: string, reason: string): HttpError {
  return new HttpError(400, `invalid ${name}: ${reason}`);
}
