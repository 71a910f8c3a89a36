// The routes with which a deployment finds the conflicts in the files of a writable bind, and passes on their decisions.

import { denialReason } from '../../../shared/access/can.ts';
import { Limiter } from '../../../shared/async/limiter.ts';
import type {
  BindCompareJson,
  BindCopiesJson,
  BindCopyJson,
  BindPreparationJson,
  BindVersionJson,
} from '../../../shared/docker/api/bind-files.ts';
import { messageOf } from '../../../shared/errors.ts';
import { type Node, type Task, TaskState } from '../../../shared/gen/shoal/v1/objects.ts';
import { parseJson } from '../../../shared/json/fields.ts';
import { arrayOf, isString, objectWith, optional, type Shape } from '../../../shared/json/shape.ts';
import { STACK_LABEL } from '../../../shared/labels/names.ts';
import { isDown } from '../../../shared/model/node/down.ts';
import { isOnNode } from '../../../shared/model/service/task-state.ts';
import { bindVolumeName } from '../../../shared/model/volume/derived-volumes.ts';
import { isVolumeName } from '../../../shared/model/volume/volume-name.ts';
import { bodyOf, checkResponse, locationOf } from '../../../shared/volumes/node-report.ts';
import { isPreparation } from '../../containers/shipped/io/volume-records.ts';
import { withDeadline } from '../engine/routes/common.ts';
import { type Call, HttpError, json } from '../http/http.ts';
import type { Route } from '../http/router.ts';
import { toRelayedCall } from '../relay/relayed-routes.ts';
import type { BindVolumes } from './io/bind-volumes.ts';
import type { BindSourceDeps } from './source-routes.ts';

/** Allows for reading all files of a source at its size limit. */
const NODE_TIMEOUT_MS = 30_000;
const CONCURRENT_NODES = 32;

type Volumes = Pick<BindVolumes, 'compare' | 'prepare'>;

export type BindFileDeps = Omit<BindSourceDeps, 'probe'> & Readonly<{ bindVolumes: Volumes }>;

const isLines = arrayOf(isString);
const isComparison = objectWith({
  Source: isString,
  Secret: isString,
  Databases: isLines,
  Files: optional(isLines),
});
const isClusterPreparation: Shape = (body) =>
  isPreparation(body) && objectWith({ Source: isString, Nodes: isLines })(body);

/** Returns the routes that clients call on a manager. */
export function bindFileRoutes(deps: BindFileDeps): Route[] {
  return [
    ['POST /stacks/{name}/binds/compare', async (call) => json(await compare(deps, call))],
    ['POST /stacks/{name}/binds/prepare', async (call) => json(await prepare(deps, call))],
  ];
}

/** Returns the routes that managers call on this node. The manager has already authorized the user. */
export function nodeBindFileRoutes(volumes: Volumes): Route[] {
  return [
    [
      'POST /bind-volumes/{name}/compare',
      async (call) =>
        json(await volumes.compare(call.params.name ?? '', await bodyAs(call, isComparison))),
    ],
    [
      'POST /bind-volumes/{name}/prepare',
      async (call) => {
        await volumes.prepare(call.params.name ?? '', await bodyAs(call, isPreparation));
        return json({});
      },
    ],
  ];
}

async function compare(deps: BindFileDeps, call: Call): Promise<BindCopiesJson> {
  const request = await bodyAs<BindCompareJson>(call, isComparison);
  const volume = authorizedVolume(call, request);
  const ask = async (node: Node, body: BindCompareJson) =>
    node.id === deps.nodeId()
      ? deps.bindVolumes.compare(volume, body)
      : ((await send(deps, call, node, `${volume}/compare`, body)) as BindCopyJson);
  const copyOn = async (node: Node): Promise<BindCopyJson> => {
    if (isDown(node)) return copyOnDownNode(deps, call, node, volume);
    // Most nodes have no copy, so the list of files goes only to those that need it.
    const { Files, ...version } = request;
    const first = await ask(node, version);
    return first.State === 'unknown-version' && Files ? ask(node, request) : first;
  };
  const Nodes = await onNodes(deps, call, async (node) => ({
    ID: node.id,
    Hostname: locationOf(node).nodeName,
    Copy: await copyOn(node).catch(
      (error: unknown): BindCopyJson => ({ State: 'unchecked', Problem: messageOf(error) }),
    ),
  }));
  const isFound = Nodes.some(({ Copy }) => Copy.InUse);
  if (isFound || !(await isClusterVolume(deps, call, volume))) return { Nodes };
  const Problem = 'no running task mounts the replicated volume';
  return { Nodes: [{ ID: '', Hostname: volume, Copy: { State: 'unchecked', Problem } }] };
}

/** A node that is down cannot report its copy, but its tasks can show that the copy is not in use. */
async function copyOnDownNode(
  { access }: BindFileDeps,
  call: Call,
  node: Node,
  volume: string,
): Promise<BindCopyJson> {
  const control = access.control(call.caller);
  const { objects } = await control.list('task', { nodeIds: [node.id] }, call.signal);
  // The node has not reported the end of an orphaned task.
  const canMount = (task: Task) =>
    (isOnNode(task) || task.status?.state === TaskState.ORPHANED) &&
    task.spec?.container?.mounts.some(({ source }) => source === volume);
  return {
    State: 'unchecked',
    Problem: 'it is down',
    ...(!objects.some(canMount) && { InUse: false }),
  };
}

async function isClusterVolume(
  { access }: BindFileDeps,
  call: Call,
  name: string,
): Promise<boolean> {
  try {
    const { spec } = await access.control(call.caller).get('volume', name, call.signal);
    return spec?.name === name;
  } catch (error) {
    if (error instanceof HttpError && error.status === 404) return false;
    throw error;
  }
}

async function prepare(deps: BindFileDeps, call: Call): Promise<object> {
  const request = await bodyAs<BindPreparationJson>(call, isClusterPreparation);
  const volume = authorizedVolume(call, request);
  await onNodes(deps, call, async (node) => {
    if (!request.Nodes.includes(node.id)) return;
    if (node.id === deps.nodeId()) await deps.bindVolumes.prepare(volume, request);
    else await send(deps, call, node, `${volume}/prepare`, request);
  });
  return {};
}

/** Returns the volume of a source. A caller who is allowed to change it could also mount it in a service. */
function authorizedVolume({ caller, params }: Call, { Source }: BindVersionJson): string {
  const stack = params.name ?? '';
  const name = bindVolumeName(stack, Source);
  if (!isVolumeName(name)) throw new HttpError(400, `invalid stack name ${JSON.stringify(stack)}`);
  const denial = denialReason(caller, 'change', {
    kind: 'volume',
    name,
    labels: { [STACK_LABEL]: stack },
  });
  if (denial !== undefined) throw new HttpError(403, denial);
  return name;
}

async function onNodes<T>(
  { access }: BindFileDeps,
  call: Call,
  work: (node: Node) => Promise<T>,
): Promise<T[]> {
  const { objects } = await access.control(call.caller).list('node', {}, call.signal);
  const limiter = new Limiter(CONCURRENT_NODES);
  const joined = objects.filter(({ description }) => description !== undefined);
  return Promise.all(joined.map((node) => limiter.run(() => work(node), call.signal)));
}

function send(
  { clock, hosts }: BindFileDeps,
  call: Call,
  node: Node,
  path: string,
  body: object,
): Promise<unknown> {
  return withDeadline(clock, NODE_TIMEOUT_MS, call.signal, async (signal) => {
    const relayed = toRelayedCall(
      { ...call, signal },
      '',
      `/bind-volumes/${path}`,
      JSON.stringify(body),
    );
    const reply = await hosts.send(locationOf(node), relayed);
    if (reply.kind !== 'stream') throw new Error('its response is empty');
    await checkResponse(reply);
    return parseJson(await bodyOf(reply));
  });
}

async function bodyAs<T>(call: Call, isValid: Shape): Promise<T> {
  const body = await call.json();
  if (isValid(body)) return body as T;
  throw new HttpError(400, 'invalid body: see the API reference for its fields');
}
