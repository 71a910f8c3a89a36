// Decides whether a visit gives an address its result, or is repeated.

import type { AddressResult, Visit } from '../../../shared/gen/shoal/v1/objects.ts';
import { PORT_PROBE_LABEL } from '../../../shared/labels/names.ts';
import { GATEWAY_STATUSES, MAINTENANCE_STATUS } from '../../../shared/model/http/probe.ts';
import { MAX_IMPORT_MS } from '../../../shared/model/http/stop-time.ts';
import { type Address, failed, unchecked, visitResult } from './address-results.ts';

/** What an address did before the release. */
export type Past =
  /** The address returned a status below 400. */
  | 'worked'
  | 'responded'
  /** The service responded on the address that this one replaces. */
  | 'moved'
  /** The route takes over a port that was in use, because it is a new internal route or has switched to HTTP/2. */
  | 'called'
  | 'new';

/** All times are monotonic. */
export type VisitState = Readonly<{
  address: Address;
  past: Past;
  /** The time of the last visit that has reached a task, or else the start. For a new address, it is always the start. */
  sinceMs: number;
  brokenSinceMs?: number;
  hasNotice?: boolean;
}>;

/** A service that counts as ready, but has not opened a port yet. */
export type Starter = Readonly<{ name: string; isImporting: boolean }>;

export type Observation = Readonly<{
  /** Undefined if no task is ready, or no node could send the probe. */
  visit: Visit | undefined;
  sentAtMs: number;
  nowMs: number;
  hasBackend: boolean;
  /** Whether the release has not changed the service, and its tasks have been lost with their nodes. */
  hasLostNodes?: boolean;
  /** The remaining fields matter only for a new address. */
  hasCrashed?: boolean;
  /** Whether the address is a published port whose task may hang in its start. */
  isNewlySilent?: boolean;
  starter?: Starter | undefined;
}>;

/** Without `result`, the address is visited again. */
export type VisitStep = Readonly<{ state: VisitState; result?: AddressResult; warning?: string }>;

const BROKEN_MS = 30_000;
/** The limit for an error that a longer start does not explain. Visitors get that error meanwhile. */
const ERROR_MS = 10_000;
const NOTICE_MS = 5_000;
/** The status of a probe whose task has refused the connection, or has not responded in the route's protocol. */
const BAD_GATEWAY = 502;
const NO_PROBE = 'no node could send a probe';
const NODE_DOWN = 'no task is ready, because a node is down';
const PROBE_REMEDY = `set ${PORT_PROBE_LABEL}=false in "deploy.labels"`;
const HISTORIES = {
  worked: 'worked before this release',
  responded: 'responded before this release',
  moved: 'replaces an address that responded before this release',
  called: 'takes over a port that was in use before this release',
};

export function step(state: VisitState, seen: Observation): VisitStep {
  return state.past === 'new' ? stepNew(state, seen) : stepKnown(state, state.past, seen);
}

/** A new site fails until its database has been initialized or its upstream listens, which is not a fault of the site. */
function stepNew(state: VisitState, seen: Observation): VisitStep {
  const { address } = state;
  const { visit, starter } = seen;
  if (visit === undefined && seen.hasBackend)
    return { state, result: unchecked(address, NO_PROBE, 'warning') };
  const waitedMs = seen.nowMs - state.sinceMs;
  const wait = (warning: string) => (waitedMs >= NOTICE_MS ? { state, warning } : { state });
  if (!visit?.status && waitedMs < BROKEN_MS) {
    // A further crash stops the visits, and the rules for crash loops then decide.
    if (seen.hasCrashed || (seen.isNewlySilent && !visit)) return { state };
    // A server that hangs in its start can crash after the monitor period.
    if (seen.isNewlySilent && visit)
      return wait(
        `${nameOf(address)}: ${visit.address} does not respond, so the release watches its tasks for up to ${BROKEN_MS / 1000} s. If the port does not serve HTTP, ${PROBE_REMEDY}`,
      );
  }
  if (visit === undefined) return { state, result: failed(address, 'no task is ready', 'warning') };
  const isExplained = starter?.isImporting
    ? visit.status >= 500 && waitedMs < MAX_IMPORT_MS
    : GATEWAY_STATUSES.has(visit.status) && waitedMs < BROKEN_MS;
  if (starter === undefined || !isExplained) return { state, result: visitResult(address, visit) };
  return wait(
    `${starter.name} has not opened a port yet or listens only on localhost, so the release waits for the sites that may need it`,
  );
}

function stepKnown(state: VisitState, past: keyof typeof HISTORIES, seen: Observation): VisitStep {
  const { address } = state;
  const { visit, nowMs } = seen;
  const name = nameOf(address);
  const regression = (ms: number) => `${HISTORIES[past]}, and has failed for ${ms / 1000} s`;
  const isRecent = nowMs - state.sinceMs < BROKEN_MS;
  if (visit === undefined) {
    if (isRecent) return { state };
    // A rollback would not restore the site.
    if (seen.hasLostNodes) return { state, result: failed(address, NODE_DOWN, 'warning') };
    if (!seen.hasBackend) {
      const reason = `${regression(BROKEN_MS)}: no task is ready`;
      return { state, result: failed(address, reason, 'failure') };
    }
    const warning = `${name} worked before this release, and could not be visited afterwards: run "shoal service explain ${name}"`;
    return { state, result: unchecked(address, NO_PROBE, 'warning'), warning };
  }
  // A broken site can return 503 while it restarts, so that status does not show a recovery yet.
  const isInDoubt = visit.status === MAINTENANCE_STATUS && state.brokenSinceMs !== undefined;
  if (isInDoubt && isRecent) return { state };
  const limitMs = limitOf(past, visit);
  if (limitMs === undefined) return { state, result: visitResult(address, visit) };
  const isSilent = visit.status === 0;
  const brokenSinceMs = state.brokenSinceMs ?? (isSilent ? seen.sentAtMs : nowMs);
  const next = { ...state, sinceMs: nowMs, brokenSinceMs };
  if (nowMs - brokenSinceMs >= limitMs) {
    const remedy =
      isSilent && address.target.port ? `. If the port no longer serves HTTP, ${PROBE_REMEDY}` : '';
    const reason = `${regression(limitMs)}: ${visit.error}${remedy}`;
    return { state: next, result: failed(address, reason, 'failure', visit) };
  }
  if (state.hasNotice || nowMs - brokenSinceMs < NOTICE_MS) return { state: next };
  const warning = `${name}: ${visit.address} ${isSilent ? 'does not respond' : `returns status ${visit.status}`}, so the release waits up to ${limitMs / 1000} s for it to work again`;
  return { state: { ...next, hasNotice: true }, warning };
}

/** Returns how long an address can have this result before it fails the release, or undefined if the result is no regression. */
function limitOf(past: Past, { status, error }: Visit): number | undefined {
  if (status === 0) return BROKEN_MS;
  if (past === 'called') return status === BAD_GATEWAY ? ERROR_MS : undefined;
  if (past !== 'worked' || status === MAINTENANCE_STATUS) return undefined;
  if (status >= 500) return GATEWAY_STATUSES.has(status) ? BROKEN_MS : ERROR_MS;
  const isLoop = status < 400 && error !== undefined;
  return isLoop ? ERROR_MS : undefined;
}

const nameOf = ({ service }: Address) => service.spec?.name ?? '';
