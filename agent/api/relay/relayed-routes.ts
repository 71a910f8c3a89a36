import type { Caller } from '../../../shared/access/caller.ts';
import { isShoalError, messageOf } from '../../../shared/errors.ts';
import type { TaskContainer } from '../../../shared/gen/shoal/v1/control.ts';
import type { Log } from '../../../shared/log.ts';
import type { Container, Runtime } from '../../containers/runtime/types.ts';
import { usesHosts } from '../engine/permissions.ts';
import { findContainer } from '../engine/routes/find-container.ts';
import type { ControlClient } from '../engine/types.ts';
import { type Call, type Handler, HttpError, json, type Reply } from '../http/http.ts';
import type { Route } from '../http/router.ts';
import { SUMMARY_CALLS, withoutMounts } from './file-summaries.ts';
import { RelayedExecs } from './relayed-execs.ts';
import { isExecCall, STREAM_CALLS, TASK_CALLS } from './task-calls.ts';

/** An Engine API call to send to another host. */
export type RelayedCall = Readonly<{
  caller: Caller;
  method: string;
  /** The request path and query string. */
  target: string;
  /** A JSON string, or a function that streams an archive. */
  body: string | (() => AsyncIterable<Uint8Array>) | undefined;
  /** Whether to upgrade the connection to a bidirectional stream. */
  isStream: boolean;
  /** Whether the client's input continues after the stream's output has ended. */
  allowsHalfClose?: boolean;
  signal: AbortSignal;
}>;

/** Sends calls to other hosts in the cluster. */
export interface TaskHosts {
  /** Throws ShoalError `unavailable` if the host is unreachable. */
  send(location: TaskContainer, call: RelayedCall): Promise<Reply>;
}

export type RelayDeps = Readonly<{
  runtime: Pick<Runtime, 'get' | 'list'>;
  /** Returns a client for the local manager, or undefined if this host is not a manager. */
  control: (caller: Caller) => Pick<ControlClient, 'findTaskContainer'> | undefined;
  hosts: TaskHosts;
  log: Log;
}>;

/** Wraps the routes so that, on a manager, container calls also reach the containers of tasks on other hosts. */
export function relayedRoutes(routes: readonly Route[], deps: RelayDeps): Route[] {
  const execs = new RelayedExecs();
  return routes.map(([pattern, handler]): Route => {
    const action = TASK_CALLS[pattern];
    if (action === undefined) return [pattern, handler];
    if (isExecCall(pattern))
      return [pattern, (call) => atExec(deps, execs, pattern, handler, call)];
    return [pattern, (call) => atContainer(deps, execs, pattern, handler, call)];
  });
}

async function atExec(
  { hosts }: RelayDeps,
  execs: RelayedExecs,
  pattern: string,
  handler: Handler,
  call: Call,
): Promise<Reply> {
  const id = call.params.id ?? '';
  const location = execs.locationOf(id);
  if (location === undefined) return handler(call);
  const body = call.method === 'POST' ? await call.optionalJson() : undefined;
  const reply = await hosts.send(
    location,
    toRelayedCall(call, pattern, call.path, encodeBody(body)),
  );
  if (reply.kind !== 'hijack') return reply;
  // Protect the exec from eviction, because an attached client will later resize it and request its exit code.
  const release = execs.hold(id);
  return { ...reply, run: (duplex) => reply.run(duplex).finally(release) };
}

async function atContainer(
  deps: RelayDeps,
  execs: RelayedExecs,
  pattern: string,
  handler: Handler,
  original: Call,
): Promise<Reply> {
  if (SUMMARY_CALLS.has(pattern) && !usesHosts(original.caller))
    return ownSummary(deps, pattern, handler, original);
  const named = original.params.id ?? '';
  const action = TASK_CALLS[pattern] ?? '';
  const here = await localContainer(deps, named);
  const control = deps.control(original.caller);
  const isOwn = here !== undefined && (action === '' || here.config.standalone !== undefined);
  if (control === undefined || isOwn) return handler(original);
  const body = action === 'exec' ? await original.json() : undefined;
  // The body can only be read once.
  const call = body === undefined ? original : { ...original, json: async () => body };
  const container = here?.config.id ?? named;
  const request = { container, action, command: detailOf(call, body) };
  const found = await control
    .findTaskContainer(request, call.signal)
    .catch((error: unknown) => withoutLocation(deps, here, action, error));
  if (here !== undefined || found === undefined) return handler(call);
  const path = `/containers/${found.containerId}${call.path.replace(/^\/containers\/[^/]+/, '')}`;
  const sent = pattern.startsWith('PUT ') ? call.body : encodeBody(body);
  const reply = await deps.hosts.send(found, toRelayedCall(call, pattern, path, sent));
  return action === 'exec' ? recordExec(execs, found, reply) : reply;
}

/** Serves a summary to a caller without the hosts permission. Only the manager can authorize that, so there is no fallback. */
async function ownSummary(
  deps: RelayDeps,
  pattern: string,
  handler: Handler,
  call: Call,
): Promise<Reply> {
  const request = { container: call.params.id ?? '', action: '', command: '', isSummary: true };
  const found = await deps.control(call.caller)?.findTaskContainer(request, call.signal);
  if (found === undefined)
    throw new HttpError(403, 'without the hosts permission, only a manager serves this request');
  const id = found.containerId;
  const path = call.path.replace(/^\/containers\/[^/]+/, `/containers/${id}`);
  const reply = (await deps.runtime.get(id))
    ? await handler({ ...call, params: { id } })
    : await deps.hosts.send(found, toRelayedCall(call, pattern, path, undefined));
  return withoutMounts(reply, found.denied?.targets ?? []);
}

async function localContainer(
  { runtime }: RelayDeps,
  named: string,
): Promise<Container | undefined> {
  try {
    return await findContainer(runtime, named);
  } catch {
    return undefined; // If no other host has the container, the local route reports the error.
  }
}

/**
 * Handles a failure to locate a container through the manager, by either rethrowing or falling back to the local route.
 * Local containers stay usable while the manager is down. Read-only calls also fall back, because `docker inspect`
 * looks up every name as a container first and needs a 404 to continue. Only actions on a remote container report that
 * the manager is unavailable.
 */
function withoutLocation(
  { log }: RelayDeps,
  here: Container | undefined,
  action: string,
  error: unknown,
): undefined {
  if (isShoalError(error, 'not-found')) return;
  const isNeeded = here === undefined && action !== '';
  if (isNeeded || isShoalError(error, 'permission-denied')) throw error;
  if (here === undefined) return;
  log.warn('failed to record a task operation in the audit log', {
    action,
    error: messageOf(error),
  });
}

/** The newest API version that every Shoal release accepts. The relayed routes have not changed since that version. */
const RELAYED_API = 48;

/** Converts a call to the form that is sent to another host. */
export function toRelayedCall(
  { caller, method, api, query, signal }: Call,
  pattern: string,
  path: string,
  body: RelayedCall['body'],
): RelayedCall {
  const target = `/v1.${Math.min(api, RELAYED_API)}${path}${query.size === 0 ? '' : `?${query}`}`;
  const isStream = STREAM_CALLS.has(pattern);
  const allowsHalfClose = pattern === 'GET /containers/{id}/ports/{port}';
  return {
    caller,
    method,
    target,
    body,
    isStream,
    ...(allowsHalfClose && { allowsHalfClose }),
    signal,
  };
}

const encodeBody = (body: unknown) => (body === undefined ? undefined : JSON.stringify(body));

/** Returns the detail for the audit log, which is the exec command, the copy path or the port. */
function detailOf({ params, query }: Call, body: unknown): string {
  const { Cmd: command } = (body ?? {}) as { Cmd?: unknown };
  if (Array.isArray(command)) return command.join(' ');
  if (typeof command === 'string') return command;
  return params.port ?? query.get('path') ?? '';
}

/** Records the node of a new exec under the id in the reply, so that later calls can be routed to it. */
async function recordExec(
  execs: RelayedExecs,
  location: TaskContainer,
  reply: Reply,
): Promise<Reply> {
  if (reply.kind !== 'stream' || reply.status !== 201) return reply;
  const parts: Uint8Array[] = [];
  for await (const part of reply.chunks) parts.push(Buffer.from(part));
  const body = JSON.parse(Buffer.concat(parts).toString()) as { Id: string };
  execs.add(body.Id, location);
  return json(body, 201);
}
