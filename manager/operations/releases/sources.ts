// Asks the nodes whether they have the volumes and bind sources that a release concerns, and whether those hold data.
import { Limiter } from '../../../shared/async/limiter.ts';
import type { Clock } from '../../../shared/clock.ts';
import {
  MAX_BIND_SOURCES,
  NODE_SOURCES_PATH,
  type SourceStatesJson,
} from '../../../shared/docker/api/bind-sources.ts';
import {
  type Mount,
  type Node,
  type ServiceSpec,
  type Task,
  TaskState,
} from '../../../shared/gen/shoal/v1/objects.ts';
import { parseJson } from '../../../shared/json/fields.ts';
import { isString, recordOf } from '../../../shared/json/shape.ts';
import { databaseOf } from '../../../shared/model/service/database-of.ts';
import { replicasOf } from '../../../shared/model/service/replicas.ts';
import { isOnNode } from '../../../shared/model/service/task-state.ts';
import { isDataPath } from '../../../shared/model/volume/classify.ts';
import { isBindVolumeName } from '../../../shared/model/volume/derived-volumes.ts';
import { unwrittenOn } from '../../../shared/model/volume/unwritten.ts';
import { isVolumeName } from '../../../shared/model/volume/volume-name.ts';
import type { StorageState } from '../../../shared/project/plan/facts.ts';
import {
  bodyOf,
  checkResponse,
  locationOf,
  type NodeGet,
} from '../../../shared/volumes/node-report.ts';
import { isDown } from '../../model/nodes/node-state.ts';
import { askContents } from '../../safety/ask-contents.ts';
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

/** The states by source. It also has an entry for each copy that is empty or missing, which `isEmptyOn` reads. */
export type StorageStates = ReadonlyMap<string, StorageState>;

/** `isOpen` is set if a running container can write to the source. */
type EmptySource = Readonly<{ name: string; isOpen: boolean }>;
/** The empty sources by node id. */
type EmptySources = ReadonlyMap<string, readonly EmptySource[]>;

/** Returns the local volumes and the bind sources that `spec` mounts and `live` does not. Only a path starts with `/`. */
export function regainedSources(live: ServiceSpec | undefined, spec: ServiceSpec): string[] {
  const mounted = new Set(live && localSources(live));
  return localSources(spec).filter((source) => !mounted.has(source));
}

/**
 * Looks up the sources that only earlier specs of a stack mount. Call this function before taking the control API's lock,
 * because a node can be slow.
 */
export function lookUpSources(
  deps: SourceDeps,
  stack: string,
  signal?: AbortSignal,
): Promise<FoundSources> {
  const { store } = deps;
  const regained = store
    .byKey('releaseSpec', 'stack', stack)
    .flatMap(({ service }) =>
      service ? regainedSources(store.byName('service', service.name)?.spec, service) : [],
    );
  return askNodes(deps, [...new Set(regained)], signal);
}

/** Returns the states of the sources that are certain. Like `lookUpSources`, it can be slow. */
export async function storageStates(
  deps: SourceDeps,
  sources: readonly string[],
  signal?: AbortSignal,
): Promise<StorageStates> {
  const found = await askNodes(deps, sources, signal);
  const empty = await emptyVolumes(deps, found, signal);
  const states = new Map<string, StorageState>();
  for (const source of found.size === 0 ? [] : sources) {
    const state = storageState(deps.store, found, empty, source);
    if (state !== undefined) states.set(source, state);
    for (const [nodeId, { [source]: own }] of found) {
      const isEmpty = empty.get(nodeId)?.some(({ name }) => name === source);
      if (own === 'missing' || (own === 'present' && (isEmpty || isBindVolumeName(source))))
        states.set(copyKey(source, nodeId), 'unwritten');
    }
  }
  return states;
}

/** Reports whether a node has just responded that its copy of a source has no data. */
export function isEmptyOn(states: StorageStates, source: string, nodeId: string): boolean {
  return states.has(copyKey(source, nodeId));
}

export const isCopyKey = (key: string): boolean => key.includes('\0');

const copyKey = (source: string, nodeId: string): string => `${source}\0${nodeId}`;

/** Returns the sources that are empty. It asks only the nodes whose last report suggests one. */
async function emptyVolumes(
  { store, clock, getFromNode }: SourceDeps,
  found: FoundSources,
  signal?: AbortSignal,
): Promise<EmptySources> {
  const ask = async ([nodeId, states]: readonly [string, SourceStatesJson]) => {
    const node = store.get('node', nodeId);
    const isLikely = node?.description?.contents?.storage.some(
      ({ name, content }) => states[name] === 'present' && ['empty', 'unknown'].includes(content),
    );
    if (node === undefined || getFromNode === undefined || !isLikely) return [nodeId, []] as const;
    const query = { timeoutMs: TIMEOUT_MS };
    const { storage, problem } = await askContents({ clock, getFromNode }, node, query, signal);
    const empty = storage.filter(({ content }) => content === 'empty');
    return [nodeId, problem === '' ? empty : []] as const;
  };
  return new Map<string, readonly EmptySource[]>(await Promise.all([...found].map(ask)));
}

function storageState(
  view: ReadView,
  found: FoundSources,
  empty: EmptySources,
  source: string,
): StorageState | undefined {
  if (view.byName('volume', source) !== undefined) return 'written';
  const stateOn = (nodeId: string): StorageState | undefined => {
    const state = found.get(nodeId)?.[source];
    if (state !== 'present') return state === 'unknown' ? undefined : state;
    // A node reports `written` only for the volume of a bind or of an image.
    const isUnwritten =
      isBindVolumeName(source) ||
      (unwrittenOn(view.get('node', nodeId), source) && !runsDatabase(view, nodeId, source));
    const isEmpty = empty.get(nodeId)?.some(({ name, isOpen }) => name === source && !isOpen);
    const staysEmpty = isEmpty && !isAboutToBeWritten(view, source);
    return isUnwritten || staysEmpty ? 'unwritten' : 'written';
  };
  const responses = [...found.keys()].map(stateOn);
  if (responses.includes('written')) return 'written';
  // Without a record of the volume's node, any node that has not responded can have the data.
  const homes = view.byKey('location', 'volume', source).flatMap(({ nodeId }) => nodeId || []);
  const candidates = homes.length > 0 ? homes : [...view.all('node')].map(({ id }) => id);
  if (candidates.map(stateOn).includes(undefined)) return undefined;
  if (responses.includes('unwritten')) return 'unwritten';
  return !isBindVolumeName(source) && isAboutToBeWritten(view, source) ? undefined : 'missing';
}

/** Reports whether a database is running with a volume. It writes before a release has stopped it, whatever its node has reported. */
function runsDatabase(view: ReadView, nodeId: string, volume: string): boolean {
  return [...view.tasksOfNode(nodeId)].some(
    ({ spec, status, localVolumes }) =>
      (status?.state === TaskState.STARTING || status?.state === TaskState.RUNNING) &&
      localVolumes?.uses.some(({ name }) => name === volume) &&
      spec?.container &&
      databaseOf(spec.container),
  );
}

/** Reports whether a task is starting with a source. It can create the source and write to it before a release has stopped it. */
function isAboutToBeWritten(view: ReadView, source: string): boolean {
  const isStarting = (task: Task) =>
    // A task that waits for its predecessor is about to start, unlike one that waits after a failure.
    (task.desiredState === TaskState.RUNNING ||
      (task.desiredState === TaskState.READY && task.startNotBeforeMs === 0)) &&
    (task.nodeId === '' ? !task.status?.err : isOnNode(task));
  return [...view.all('service')].some(({ id, spec }) => {
    if (spec === undefined || !localSources(spec).includes(source)) return false;
    const tasks = [...view.tasksOfService(id)];
    return tasks.length === 0 ? Boolean(replicasOf(spec)) : tasks.some(isStarting);
  });
}

/** Asks the nodes that are up for the states of sources. */
export async function askNodes(
  { store, clock, getFromNode }: SourceDeps,
  sources: readonly string[],
  signal?: AbortSignal,
): Promise<FoundSources> {
  if (sources.length === 0 || getFromNode === undefined) return new Map();
  const nodes = [...store.all('node')].filter(
    (node) => !isDown(node) && node.description !== undefined,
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

/** Returns the plain local volumes and the bind sources of a spec, which the nodes can look up. */
export function localSources(spec: ServiceSpec): string[] {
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
