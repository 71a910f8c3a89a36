import { TASK_ID_LABEL } from '../../../../shared/labels/names.ts';
import { awaitsNextRun } from '../../../containers/runtime/run-record.ts';
import type { Container } from '../../../containers/runtime/types.ts';
import { isUp } from '../../../containers/standalone/container-status.ts';
import type { Image } from '../../../image/types.ts';
import { type Call, HttpError, isTrue, json, type Reply } from '../../http/http.ts';
import type { Route } from '../../http/router.ts';
import { containerSizes } from '../containers/container-sizes.ts';
import { checkCondition, untilCondition } from '../containers/container-wait.ts';
import type { ExecTable } from '../containers/exec-table.ts';
import type { EngineDeps } from '../deps.ts';
import {
  containerJson,
  containerSummaryJson,
  openPortsJson,
  type ShownContainer,
} from '../json/container.ts';
import { endpointsOf, networkMode } from '../json/container-networks.ts';
import { portMatcher } from '../json/ports.ts';
import { checkPsArgs, hasOwnColumns, psJson, topJson } from '../json/top.ts';
import {
  anyOf,
  booleanIn,
  type Filters,
  labelsMatch,
  parseFilters,
  valuesIn,
} from '../query/filters.ts';
import { filterByName } from '../query/name-filter.ts';
import { findContainer } from './find-container.ts';

type Deps = Pick<
  EngineDeps,
  | 'clock'
  | 'events'
  | 'health'
  | 'host'
  | 'images'
  | 'lifecycle'
  | 'processes'
  | 'runtime'
  | 'standalone'
>;

const CONTAINER_FILTERS = [
  'id',
  'name',
  'label',
  'status',
  'exited',
  'ancestor',
  'before',
  'since',
  'volume',
  'network',
  'publish',
  'expose',
  'health',
  'is-task',
  'isolation',
];

const STATES = ['created', 'running', 'paused', 'restarting', 'removing', 'exited', 'dead'];
const HEALTH_STATES = ['none', 'starting', 'healthy', 'unhealthy'];

export function containerRoutes(deps: Deps, execs: ExecTable): Route[] {
  return [
    ['GET /containers/json', (call) => list(deps, call)],
    ['GET /containers/{id}/json', (call) => inspect(deps, execs, call)],
    ['GET /containers/{id}/top', (call) => top(deps, call)],
    ['POST /containers/{id}/wait', (call) => wait(deps, call)],
  ];
}

async function list(deps: Deps, call: Call): Promise<Reply> {
  const filters = parseFilters(call.query, CONTAINER_FILTERS);
  checkValues(filters, 'status', (value) => STATES.includes(value));
  checkValues(filters, 'health', (value) => HEALTH_STATES.includes(value));
  checkValues(filters, 'exited', (value) => /^\d+$/.test(value));
  const allContainers = (await deps.runtime.list())
    .filter(({ config }) => !deps.standalone.isIncomplete(config.id))
    .map((one) => toShownContainer(deps, one));
  const limit = Number(call.query.get('limit') ?? '0');
  if (!Number.isInteger(limit))
    throw new HttpError(400, 'invalid value for "limit": use a whole number');
  // A limit or a status filter implies `all`, so stopped containers are included.
  const all =
    isTrue(call.query.get('all')) || limit > 0 || filters.has('status') || filters.has('exited');
  const bound = (name: string) => {
    const [value] = valuesIn(filters, name);
    if (value === undefined) return undefined;
    const wanted = value.replace(/^\//, '');
    const found = allContainers.find(
      ({ config }) => config.name === wanted || config.id.startsWith(wanted),
    );
    if (found === undefined) throw new HttpError(404, `No such container: ${value}`);
    return found.config.createdAtMs;
  };
  const before = bound('before');
  const since = bound('since');
  const portsMatch = portMatcher(filters);
  const images = new Map((await deps.images.list()).map((image) => [image.id, image]));
  const wanted = filterByName(allContainers, filters, ({ config }) => [
    config.name,
    `/${config.name}`,
  ])
    .filter(
      (one) =>
        (all || UP.includes(one.state.status)) &&
        matches(filters, one, images, deps.health.get(one.config.id)?.status) &&
        portsMatch(openPortsJson(one, images.get(one.config.imageId)?.config)) &&
        (before === undefined || one.config.createdAtMs < before) &&
        (since === undefined || one.config.createdAtMs > since),
    )
    .sort((a, b) => b.config.createdAtMs - a.config.createdAtMs);
  const now = deps.clock.now();
  const withSize = isTrue(call.query.get('size'));
  const rows = wanted.slice(0, limit > 0 ? limit : wanted.length).map(async (one) => {
    const image = images.get(one.config.imageId);
    return {
      ...containerSummaryJson(one, now, image?.config, deps.health.get(one.config.id)),
      ...(withSize && (await containerSizes(deps.runtime, one, image?.sizeBytes))),
    };
  });
  return json(await Promise.all(rows));
}

function checkValues(filters: Filters, name: string, accepts: (value: string) => boolean): void {
  const wrong = valuesIn(filters, name).find((value) => !accepts(value));
  if (wrong !== undefined) throw new HttpError(400, `invalid filter '${name}=${wrong}'`);
}

/** States that `docker ps` shows by default. */
const UP = ['running', 'paused', 'restarting'];

/**
 * Returns the container as clients see it. An exited container that is waiting to restart has the status `restarting`.
 */
function toShownContainer({ lifecycle }: Deps, { config, state }: Container): ShownContainer {
  const isRestarting =
    awaitsNextRun({ config, state }) ||
    (state.status === 'exited' && lifecycle.isRestarting(config.id));
  return { config, state: isRestarting ? { ...state, status: 'restarting' } : state };
}

function matches(
  filters: Filters,
  { config, state }: ShownContainer,
  images: ReadonlyMap<string, Image>,
  health = 'none',
): boolean {
  const isTask = booleanIn(filters, 'is-task');
  const image = images.get(config.imageId);
  return (
    anyOf(filters, 'id', (id) => config.id.startsWith(id)) &&
    labelsMatch(filters, config.labels) &&
    anyOf(filters, 'status', (status) => state.status === status) &&
    anyOf(
      filters,
      'exited',
      (code) => state.status === 'exited' && state.exitCode === Number(code),
    ) &&
    anyOf(
      filters,
      'ancestor',
      (name) =>
        config.image === name ||
        config.imageId === name ||
        config.imageId.startsWith(`sha256:${name}`) ||
        (image?.tags ?? []).some((tag) => tag === name || tag === `${name}:latest`),
    ) &&
    anyOf(filters, 'volume', (wanted) =>
      config.mounts.some(
        (mount) => mount.target === wanted || (mount.type === 'volume' && mount.name === wanted),
      ),
    ) &&
    anyOf(
      filters,
      'network',
      (wanted) =>
        networkMode(config) === wanted ||
        endpointsOf(config.network).some(
          ({ networkId, networkName }) => networkName === wanted || networkId.startsWith(wanted),
        ),
    ) &&
    anyOf(filters, 'health', (wanted) => health === wanted) &&
    (isTask === undefined || isTask === Object.hasOwn(config.labels, TASK_ID_LABEL))
  );
}

async function inspect(deps: Deps, execs: ExecTable, call: Call): Promise<Reply> {
  const container = await findContainer(deps.runtime, call.params.id ?? '');
  // The image may have been force-removed. The fields that come from it are then omitted.
  const image = await deps.images.get(container.config.imageId).catch(() => undefined);
  return json({
    ...containerJson(toShownContainer(deps, container), image?.config, {
      health: deps.health.get(container.config.id),
      folder: deps.runtime.directoryOf(container.config.id),
      execIds: container.state.pid > 0 ? execs.unfinished(container.config.id) : [],
      ociRuntime: deps.host.ociRuntime.name,
      cgroupVersion: deps.host.cgroupVersion,
      apparmorProfile: container.apparmorProfile,
      version: call,
    }),
    ...(isTrue(call.query.get('size')) &&
      (await containerSizes(deps.runtime, container, image?.sizeBytes))),
  });
}

async function requireRunning(deps: Deps, call: Call): Promise<Container> {
  const container = await findContainer(deps.runtime, call.params.id ?? '');
  if (!isUp(container)) {
    throw new HttpError(409, `container ${container.config.id} is not running`);
  }
  return container;
}

async function top(deps: Deps, call: Call): Promise<Reply> {
  const { config } = await requireRunning(deps, call);
  const psArgs = call.query.get('ps_args') || '-ef';
  checkPsArgs(psArgs);
  const pids = await deps.runtime.processes(config.id);
  if (!hasOwnColumns(psArgs)) {
    return json(psJson(await deps.processes.print(psArgs.split(' ').filter(Boolean), pids), pids));
  }
  const rows = await deps.processes.describe(pids);
  return json(topJson(rows, psArgs, deps.clock.now()));
}

async function wait(deps: Deps, call: Call): Promise<Reply> {
  const condition = call.query.get('condition') ?? '';
  checkCondition(condition);
  const container = await findContainer(deps.runtime, call.params.id ?? '');
  // Start waiting for the container now instead of when the client reads the response body, because the client starts
  // the container as soon as it has the headers.
  const waiting = untilCondition(deps, container, condition, call.signal).then(async (code) => {
    // Wait for the cleanup after the container's exit, so that its ports are free for the next container.
    await deps.lifecycle.handleExit(container.config.id);
    return code;
  });
  waiting.catch(() => undefined);
  // Send the headers immediately, because clients wait for them before they continue.
  const chunks = (async function* () {
    yield '';
    yield `${JSON.stringify({ StatusCode: await waiting })}\n`;
  })();
  return { kind: 'stream', status: 200, contentType: 'application/json', chunks };
}
