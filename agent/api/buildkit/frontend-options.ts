import { ShoalError } from '../../../shared/errors.ts';
import { isObject } from '../../../shared/json/fields.ts';
import { buildLimits } from '../../builder/limits.ts';
import type { BuildRequest } from '../../builder/types.ts';
import { notSupported } from '../http/http.ts';
import type { Call } from './calls.ts';
import { booleanOption } from './exporter-options.ts';

type Options = Readonly<Record<string, string>>;

/** Parsed options of BuildKit's Dockerfile frontend. They describe a build request without its files. */
export type FrontendOptions = Pick<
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
  | 'hostname'
  | 'limits'
  | 'attest'
> &
  Readonly<{
    /** Undefined for a normal build. */
    call?: Call | undefined;
    /** Target platforms. The build creates one image for each. */
    platforms: readonly string[];
    /** Creates an index even for one platform (`BUILDKIT_MULTI_PLATFORM`). */
    forcesIndex?: boolean;
    /** Names of the frontend options that have no effect in Shoal. The client receives a warning for each. */
    ignored?: readonly string[];
    /** Path of the Dockerfile within its directory. */
    filename: string;
    /** Names by which the client identifies its context directory and its Dockerfile directory. */
    contextName: string;
    dockerfileName: string;
    /** If true, the Dockerfile comes from the client even if the context is remote. */
    isDockerfileLocal: boolean;
    /** URL of a remote context. Empty if the context is a directory on the client. */
    context: string;
    /** Source of each named context, which is `local:NAME`, `docker-image://...`, `input:NAME` or a URL. */
    namedContexts: ReadonlyMap<string, string>;
    /** Caches in directories on the client. `digest` identifies the cache's root manifest. */
    localCaches: readonly Readonly<{ folder: string; digest: string }>[];
    /** Requested cache types that are not supported. */
    ignoredCaches: readonly string[];
  }>;

/** Attestation types that the builder cannot create. */
const OTHER_ATTESTATION = /^attest:(?!(provenance|sbom)$)/;
const CALLS: ReadonlyMap<string, Call> = new Map([
  ['frontend.lint', 'check'],
  ['frontend.outline', 'outline'],
  ['frontend.targets', 'targets'],
]);
/**
 * Matches the standard Dockerfile frontend, which is built in. Other frontends are external programs and are not
 * supported.
 */
const BUILTIN_SYNTAX = /^(docker\.io\/)?docker\/dockerfile(-upstream)?([:@]|$)/;

const LIMITS = {
  memoryBytes: 'memory',
  memorySwapBytes: 'memswap',
  cpuShares: 'cpushares',
  cpuPeriodUs: 'cpuperiod',
  cpuQuotaUs: 'cpuquota',
  shmSizeBytes: 'shm-size',
  cpusetCpus: 'cpusetcpus',
  cpusetMems: 'cpusetmems',
  cgroupParent: 'cgroup-parent',
} as const;

/** Options that are implemented, or that are hints with no effect on the result. */
const KNOWN: ReadonlySet<string> = new Set([
  ...Object.values(LIMITS),
  ...['requestid', 'filename', 'context', 'contextkey', 'dockerfilekey', 'target', 'platform'],
  ...['no-cache', 'image-resolve-mode', 'cache-from', 'cache-imports', 'force-network-mode'],
  ...['add-hosts', 'hostname', 'ulimit', 'multi-platform', 'source', 'cmdline', 'frontend.caps'],
]);
const KNOWN_PREFIX =
  /^(build-arg|label|context|attest|vcs|input|input-metadata|local-sessionid|sharedkey):/;
/** Build arguments that configure BuildKit features that the builder lacks. */
const IGNORED_ARGUMENT = /^build-arg:BUILDKIT_(CONTEXT_KEEP_GIT_DIR|CACHE_MOUNT_NS|SBOM_SCAN_\w+)$/;

/**
 * Parses the options of BuildKit's Dockerfile frontend. Throws ShoalError `unimplemented` or `invalid-argument`, which
 * names the offending flag.
 */
export function parseFrontendOptions(options: Options): FrontendOptions {
  if (Object.keys(options).some((name) => OTHER_ATTESTATION.test(name))) {
    throw notSupported('attestations other than --provenance and --sbom');
  }
  const text = (name: string) => options[name] ?? '';
  const args = optionsWithPrefix(options, 'build-arg:');
  const syntax = text('source') || (args.BUILDKIT_SYNTAX ?? '');
  if (syntax !== '' && !BUILTIN_SYNTAX.test(syntax)) {
    throw notSupported(`the Dockerfile frontend ${syntax} (BUILDKIT_SYNTAX)`);
  }
  const platforms = [...new Set(list(text('platform')))];
  const noCache = options['no-cache'];
  return {
    call: callOf(text('requestid')),
    filename: text('filename') || 'Dockerfile',
    contextName: text('contextkey') || 'context',
    dockerfileName: text('dockerfilekey') || 'dockerfile',
    isDockerfileLocal: text('dockerfilekey') !== '',
    context: text('context'),
    namedContexts: new Map(Object.entries(optionsWithPrefix(options, 'context:'))),
    target: text('target'),
    platform: platforms[0] ?? '',
    platforms,
    forcesIndex: booleanOption(options, 'multi-platform') ?? false,
    ignored: Object.keys(options).filter(
      (name) => IGNORED_ARGUMENT.test(name) || !(KNOWN.has(name) || KNOWN_PREFIX.test(name)),
    ),
    args,
    labels: optionsWithPrefix(options, 'label:'),
    noCache: noCache === undefined ? false : noCache === '' || noCache.split(','),
    pull: text('image-resolve-mode') === 'pull',
    ...caches(options),
    network: text('force-network-mode'),
    extraHosts: list(text('add-hosts')).map(extraHost),
    hostname: args.BUILDKIT_SANDBOX_HOSTNAME || text('hostname'),
    attest: attestations(options),
    limits: buildLimits(LIMITS, text, list(text('ulimit')).map(ulimit), invalid),
  };
}

function callOf(id: string): Call | undefined {
  if (id === '' || CALLS.has(id)) return CALLS.get(id);
  throw notSupported(
    `--call=${id.replace(/^frontend\./, '')}: use build, check, outline or targets`,
  );
}

/**
 * Returns the options whose names start with `prefix`, without the prefix and sorted by name. A protobuf map has no
 * order, and the order of labels affects the image id.
 */
function optionsWithPrefix(options: Options, prefix: string): Record<string, string> {
  const found = Object.entries(options)
    .filter(([name]) => name.startsWith(prefix))
    .sort(([a], [b]) => (a < b ? -1 : 1));
  return Object.fromEntries(found.map(([name, value]) => [name.slice(prefix.length), value]));
}

function list(text: string): string[] {
  return text.split(',').filter((each) => each !== '');
}

function attestations(options: Options): FrontendOptions['attest'] {
  const [provenance, sbom] = ['provenance', 'sbom'].map((type) => {
    const text = options[`attest:${type}`];
    const given = text === undefined ? undefined : Object.fromEntries(list(text).map(pair));
    return given?.disabled === 'true' ? undefined : given;
  });
  // Clients request inline-only provenance by default. That mode applies only where it would not change the image, so
  // Shoal ignores the request.
  const requested = provenance?.['inline-only'] === 'true' ? undefined : provenance;
  if (sbom?.generator !== undefined) {
    throw notSupported('a custom SBOM generator: use --sbom=true for the built-in generator');
  }
  if (requested?.version !== undefined && requested.version !== 'v0.2') {
    throw notSupported(`provenance version ${requested.version}: use v0.2`);
  }
  if (requested === undefined && sbom === undefined) return undefined;
  const vcs = optionsWithPrefix(options, 'vcs:');
  return {
    provenance: requested && (requested.mode === 'max' ? 'max' : 'min'),
    sbom: sbom !== undefined,
    builderId: requested?.['builder-id'] ?? '',
    vcs: Object.keys(vcs).length === 0 ? undefined : vcs,
  };
}

function pair(text: string): [string, string] {
  const equals = text.indexOf('=');
  return equals < 0 ? [text, 'true'] : [text.slice(0, equals), text.slice(equals + 1)];
}

function caches(
  options: Options,
): Pick<FrontendOptions, 'cacheFrom' | 'localCaches' | 'ignoredCaches'> {
  const text = options['cache-imports'] ?? '';
  const entries: unknown = text === '' ? [] : JSON.parse(text);
  const cacheFrom = list(options['cache-from'] ?? '');
  const localCaches: { folder: string; digest: string }[] = [];
  const ignoredCaches: string[] = [];
  for (const entry of Array.isArray(entries) ? entries.filter(isObject) : []) {
    const attrs = isObject(entry.Attrs) ? entry.Attrs : {};
    const { ref, src, digest } = attrs;
    if (entry.Type === 'registry' && typeof ref === 'string') cacheFrom.push(ref);
    else if (entry.Type === 'local' && typeof src === 'string' && typeof digest === 'string') {
      localCaches.push({ folder: src, digest });
    } else ignoredCaches.push(String(entry.Type));
  }
  return { cacheFrom: [...new Set(cacheFrom)], localCaches, ignoredCaches };
}

/** Parses `name=address`. */
function extraHost(text: string): { name: string; address: string } {
  const equals = text.indexOf('=');
  if (equals <= 0) throw invalid('add-host', text);
  return { name: text.slice(0, equals), address: text.slice(equals + 1) };
}

/** Parses `nofile=1024:2048`. A single number sets both the soft and the hard limit. */
function ulimit(text: string): { name: string; soft: number; hard: number } {
  const [, name = '', soft = '', hard = soft] = /^(\w+)=(-?\d+)(?::(-?\d+))?$/.exec(text) ?? [];
  if (name === '') throw invalid('ulimit', text);
  return { name, soft: Number(soft), hard: Number(hard) };
}

function invalid(option: string, value: string): ShoalError {
  return new ShoalError('invalid-argument', `invalid ${option}: "${value}"`);
}
