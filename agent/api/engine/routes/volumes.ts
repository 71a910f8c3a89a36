import { struct, text, textMap } from '../../../../shared/codec.ts';
import { messageOf } from '../../../../shared/errors.ts';
import type { Container } from '../../../containers/runtime/types.ts';
import { decompressed } from '../../../image/io/decompress.ts';
import { type Call, empty, isTrue, json, type Reply } from '../../http/http.ts';
import type { Route } from '../../http/router.ts';
import type { EngineDeps } from '../deps.ts';
import { anyOf, booleanIn, labelsMatch, parseFilters } from '../filters.ts';
import { volumeJson, volumeLabels } from '../json/volume.ts';
import { filterByName } from '../name-filter.ts';

type Deps = Pick<
  EngineDeps,
  'events' | 'log' | 'runtime' | 'volumeArchives' | 'volumeClaims' | 'volumes'
>;

const volumeCreate = struct<{
  name: string;
  driver: string;
  labels: { [key: string]: string };
  options: { [key: string]: string };
}>(
  {
    name: ['Name', text],
    driver: ['Driver', text],
    labels: ['Labels', textMap],
    options: ['DriverOpts', textMap],
  },
  ['ClusterVolumeSpec'],
);

export function volumeRoutes(deps: Deps): Route[] {
  return [
    ['GET /volumes', (call) => list(deps, call)],
    ['POST /volumes/create', (call) => create(deps, call)],
    [
      'GET /volumes/{name}',
      async ({ params }) => json(volumeJson(await deps.volumes.get(params.name ?? ''))),
    ],
    ['DELETE /volumes/{name}', (call) => remove(deps, call)],
    ['GET /volumes/{name}/state', (call) => state(deps, call)],
    ['GET /volumes/{name}/archive', (call) => pack(deps, call)],
    ['POST /volumes/{name}/archive', (call) => restore(deps, call)],
  ];
}

/** Returns the ids of the containers that use a volume, including stopped containers and those still being created. */
export function volumeUsers(
  containers: readonly Container[],
  { volumeClaims }: Pick<EngineDeps, 'volumeClaims'>,
  name: string,
): string[] {
  const listed = containers
    .filter(({ config }) => config.mounts.some((m) => m.type === 'volume' && m.name === name))
    .map(({ config }) => config.id);
  return [...new Set([...listed, ...volumeClaims.usersOf(name)])];
}

/**
 * Like `volumeUsers`, but excludes the containers of finished tasks, which are kept only for their logs and never
 * restart.
 */
function futureUsers(
  containers: readonly Container[],
  deps: Pick<EngineDeps, 'volumeClaims'>,
  name: string,
): string[] {
  const past = containers.filter((one) => one.config.standalone === undefined && isEnded(one));
  const ids = new Set(past.map(({ config }) => config.id));
  return volumeUsers(containers, deps, name).filter((id) => !ids.has(id));
}

function isEnded({ state }: Container): boolean {
  return state.status === 'exited' || state.status === 'dead';
}

/**
 * Returns a volume's state, for moving the volume to or from this host. The request also succeeds if this host does not
 * have the volume.
 */
async function state(deps: Deps, { params }: Call): Promise<Reply> {
  const name = params.name ?? '';
  const found = await deps.volumeArchives.state(name);
  const containers = await deps.runtime.list();
  const users = futureUsers(containers, deps, name).map((id) => {
    const container = containers.find(({ config }) => config.id === id);
    // A task's container counts as running, because one that is still being created is about to start.
    const isRunning =
      container?.config.standalone === undefined ||
      ['running', 'paused'].includes(container.state.status);
    return { ID: id, Name: container?.config.name || id.slice(0, 12), Running: isRunning };
  });
  return json({
    Present: found.volume !== undefined,
    Labels: found.volume?.labels ?? {},
    Folder: found.isFolder,
    Empty: found.isEmpty,
    UsedBytes: found.usedBytes,
    FreeBytes: found.freeBytes,
    Users: users,
  });
}

/**
 * Streams a volume's files as a tar archive. With `pause`, running containers that use the volume are paused meanwhile.
 * The `X-Shoal-Volume-Users` header lists those containers.
 */
async function pack(deps: Deps, call: Call): Promise<Reply> {
  const { runtime, volumeArchives, log } = deps;
  const name = call.params.name ?? '';
  const holding = new Set(volumeUsers(await runtime.list(), deps, name));
  const running = (await runtime.list()).filter(
    ({ config, state }) => holding.has(config.id) && state.status === 'running',
  );
  const paused: string[] = [];
  const goOn = async () => {
    for (const id of paused.splice(0)) {
      await runtime.unpause(id).catch((error: unknown) => {
        log.warn('failed to unpause a container after a volume backup', {
          container: id,
          error: messageOf(error),
        });
      });
    }
  };
  // Unpause the containers even if the client disconnects before it reads anything.
  call.signal.addEventListener('abort', () => void goOn(), { once: true });
  try {
    if (isTrue(call.query.get('pause'))) {
      for (const { config } of running) {
        call.signal.throwIfAborted();
        await runtime.pause(config.id);
        paused.push(config.id);
      }
    }
    const tar = await volumeArchives.pack(name, call.signal);
    const chunks = (async function* () {
      try {
        yield* tar;
      } finally {
        await goOn();
      }
    })();
    const users = running.map(({ config }) => config.name || config.id.slice(0, 12)).join(', ');
    return {
      kind: 'stream',
      status: 200,
      contentType: 'application/x-tar',
      headers: { 'X-Shoal-Volume-Users': users },
      chunks,
    };
  } catch (error) {
    await goOn();
    throw error;
  }
}

async function restore(deps: Deps, call: Call): Promise<Reply> {
  const name = call.params.name ?? '';
  const users = async () => futureUsers(await deps.runtime.list(), deps, name);
  const labels = Object.fromEntries(
    call.query.getAll('label').map((label) => {
      const [key = '', ...value] = label.split('=');
      return [key, value.join('=')];
    }),
  );
  await deps.volumeArchives.restore(name, decompressed(call.body()), users, call.signal, labels);
  deps.events.publish({
    type: 'volume',
    action: 'restore',
    actorId: name,
    attributes: { driver: 'local' },
  });
  return empty();
}

async function list(deps: Deps, call: Call): Promise<Reply> {
  const filters = parseFilters(call.query, ['name', 'label', 'driver', 'dangling']);
  const dangling = booleanIn(filters, 'dangling');
  const containers = dangling === undefined ? [] : await deps.runtime.list();
  const named = filterByName(await deps.volumes.list(), filters, ({ name }) => [name]);
  const volumes = named.filter(
    (volume) =>
      anyOf(filters, 'driver', (driver) => volume.driver === driver) &&
      labelsMatch(filters, volumeLabels(volume)) &&
      (dangling === undefined ||
        dangling === (volumeUsers(containers, deps, volume.name).length === 0)),
  );
  const { warnings } = deps.volumes;
  return json({
    Volumes: volumes.map(volumeJson),
    Warnings: warnings.length > 0 ? warnings : null,
  });
}

async function create(deps: Deps, call: Call): Promise<Reply> {
  const wanted = volumeCreate.decode(await call.json(), '');
  const volume = await deps.volumes.ensure(wanted.name, wanted);
  return json(volumeJson(volume), 201);
}

/**
 * Removes a volume. `?moved=1` means that the volume and its tasks have moved to another host, so finished tasks do not
 * block the removal.
 */
async function remove(deps: Deps, call: Call): Promise<Reply> {
  const name = call.params.name ?? '';
  const usersOf = isTrue(call.query.get('moved')) ? futureUsers : volumeUsers;
  const users = usersOf(await deps.runtime.list(), deps, name);
  await deps.volumes.remove(name, { force: isTrue(call.query.get('force')), users });
  return empty(204);
}
