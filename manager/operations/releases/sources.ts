// Asks the nodes whether they still have the volumes and bind sources that only earlier specs of a stack mount.
import { Limiter } from '../../../shared/async/limiter.ts';
import type { Clock } from '../../../shared/clock.ts';
import {
  MAX_BIND_SOURCES,
  NODE_SOURCES_PATH,
  type SourceStatesJson,
} from '../../../shared/docker/api/bind-sources.ts';
import type { Mount, Node, ServiceSpec } from '../../../shared/gen/shoal/v1/objects.ts';
import { parseJson } from '../../../shared/json/fields.ts';
import { isString, recordOf } from '../../../shared/json/shape.ts';
import { isDataPath } from '../../../shared/model/volume/bind-paths.ts';
import { isVolumeName } from '../../../shared/model/volume/volume-name.ts';
import { supports } from '../../../shared/version-gates/support.ts';
import {
  bodyOf,
  checkResponse,
  locationOf,
  type NodeGet,
} from '../../../shared/volumes/node-report.ts';
import { isDown } from '../../model/nodes/node-state.ts';
import { sourcesOf } from '../../safety/written-data.ts';
import type { ReadView } from '../../store/types.ts';

const TIMEOUT_MS = 10_000;
const CONCURRENT_NODES = 128;

export type SourceDeps = Readonly<{
  store: ReadView;
  clock: Clock;
  /** If absent, no node is asked. */
  getFromNode?: NodeGet;
}>;

/** The responses by node id. A node that has not responded has no states, and one that was not asked has no entry. */
export type FoundSources = ReadonlyMap<string, SourceStatesJson>;

/** Returns the local volumes and the bind sources that `spec` mounts and `live` does not. Only a path starts with `/`. */
export function regainedSources(live: ServiceSpec | undefined, spec: ServiceSpec): string[] {
  const mounted = new Set(live && localSources(live));
  return localSources(spec).filter((source) => !mounted.has(source));
}

/** Call this function before taking the control API's lock, because a node can be slow. */
export async function lookUpSources(
  { store, clock, getFromNode }: SourceDeps,
  stack: string,
  signal?: AbortSignal,
): Promise<FoundSources> {
  const regained = store
    .byKey('releaseSpec', 'stack', stack)
    .flatMap(({ service }) =>
      service ? regainedSources(store.byName('service', service.name)?.spec, service) : [],
    );
  const sources = [...new Set(regained)];
  if (sources.length === 0 || getFromNode === undefined) return new Map();
  const nodes = [...store.all('node')].filter(
    (node) => !isDown(node) && supports(node.description?.features, 'stack-binds'),
  );
  const limiter = new Limiter(CONCURRENT_NODES);
  const deadline = new AbortController();
  const timer = clock.after(TIMEOUT_MS, () => deadline.abort(new Error('no response')));
  const within = AbortSignal.any([deadline.signal, ...(signal ? [signal] : [])]);
  const ask = (node: Node) =>
    limiter
      .run(() => statesOn(getFromNode, node, sources, within), within)
      .catch((): SourceStatesJson => ({}));
  const found = await Promise.all(nodes.map(async (node) => [node.id, await ask(node)] as const));
  timer.cancel();
  return new Map(found);
}

async function statesOn(
  get: NodeGet,
  node: Node,
  sources: readonly string[],
  signal: AbortSignal,
): Promise<SourceStatesJson> {
  const states = {};
  for (let start = 0; start < sources.length; start += MAX_BIND_SOURCES) {
    const query = sources
      .slice(start, start + MAX_BIND_SOURCES)
      .map((source) => `source=${encodeURIComponent(source)}`);
    const response = await get(locationOf(node), `${NODE_SOURCES_PATH}?${query.join('&')}`, signal);
    await checkResponse(response);
    const found = parseJson(await bodyOf(response));
    if (recordOf(isString)(found)) Object.assign(states, found);
  }
  return states;
}

function localSources(spec: ServiceSpec): string[] {
  const isKnowable = (source: string) =>
    source.startsWith('/') ? isDataPath(source) && !source.includes('{{') : isVolumeName(source);
  return (spec.task?.container?.mounts ?? [])
    .filter(isLocal)
    .flatMap((mount) => sourcesOf(spec, mount))
    .filter(isKnowable);
}

function isLocal({ type, volume }: Mount): boolean {
  const { driver = '', driverOptions = {} } = volume ?? {};
  const isPlain = ['', 'local'].includes(driver) && Object.keys(driverOptions).length === 0;
  return type === 'bind' || (type === 'volume' && isPlain);
}
