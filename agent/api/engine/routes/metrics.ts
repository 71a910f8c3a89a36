import { messageOf } from '../../../../shared/errors.ts';
import type { Metric } from '../../../../shared/gen/shoal/v1/control.ts';
import { metricsText } from '../../../../shared/metrics/metrics.ts';
import { diskMetrics } from '../../../containers/disk/metrics.ts';
import { volumeSpaceMetrics } from '../../../containers/volume/metrics.ts';
import type { Call, Reply } from '../../http/http.ts';
import type { Route } from '../../http/router.ts';
import type { EngineDeps } from '../deps.ts';
import { hostMetrics } from '../host-metrics.ts';
import { withDeadline } from './common.ts';

type Deps = Pick<
  EngineDeps,
  | 'access'
  | 'clock'
  | 'disk'
  | 'host'
  | 'images'
  | 'log'
  | 'membership'
  | 'ownMetrics'
  | 'runtime'
  | 'volumeUsage'
>;

/** Must be shorter than Prometheus's default scrape timeout of 10 s. */
const MANAGER_TIMEOUT_MS = 5_000;
const READY_TIMEOUT_MS = 3_000;

/** Monitoring routes. They are also served at `metrics-addr`. */
export function metricsRoutes(deps: Deps): Route[] {
  return [
    ['GET /metrics', (call) => metrics(deps, call)],
    ['GET /healthz', () => textReply(200, 'ok')],
    ['GET /readyz', (call) => ready(deps, call)],
  ];
}

async function metrics(deps: Deps, call: Call): Promise<Reply> {
  const [containers, ofManager, { mounted }] = await Promise.all([
    deps.runtime.list(),
    managerMetrics(deps, call),
    deps.volumeUsage.report('mounted'),
  ]);
  const measured = await Promise.all(
    containers.map(async (container) => ({
      container,
      stats: container.state.pid > 0 ? await deps.runtime.stats(container.config.id) : undefined,
    })),
  );
  const { contentType, body } = metricsText(
    [
      ...hostMetrics(deps.host, deps.membership.localStatus(), measured),
      ...diskMetrics(deps.disk.check()),
      ...volumeSpaceMetrics(mounted),
      ...deps.ownMetrics(),
      ...ofManager,
    ],
    call.headers.accept,
  );
  return { kind: 'text', status: 200, body, contentType };
}

/**
 * Returns the manager's metrics. Returns none if this host is not a manager or the manager does not respond, which
 * monitoring can detect by their absence.
 */
async function managerMetrics(deps: Deps, call: Call): Promise<readonly Metric[]> {
  const control = deps.access.controlIfManager(call.caller);
  if (control === undefined) return [];
  try {
    return await withDeadline(deps.clock, MANAGER_TIMEOUT_MS, call.signal, (within) =>
      control.metrics(within),
    );
  } catch (error) {
    deps.log.debug('failed to collect metrics from the manager', { error: messageOf(error) });
    return [];
  }
}

/** Readiness check for load balancers and for scripts that wait for this host. */
async function ready(deps: Deps, call: Call): Promise<Reply> {
  const { localState, servingProblem } = deps.membership.localStatus();
  if (localState === 'locked')
    return textReply(503, 'locked: unlock it with shoal node unlock --key-file FILE');
  if (servingProblem !== undefined) return textReply(503, `not ready: ${servingProblem}`);
  const [pressure] = deps.disk.warnings();
  if (pressure !== undefined) return textReply(503, `not ready: ${pressure}`);
  try {
    await withDeadline(deps.clock, READY_TIMEOUT_MS, call.signal, () => deps.images.list());
    await checkManager(deps, call);
  } catch (error) {
    return textReply(503, `not ready: ${messageOf(error)}`);
  }
  const problem = await deps.membership.observer()?.visitorProblem();
  return problem === undefined ? textReply(200, 'ok') : textReply(503, `not ready: ${problem}`);
}

/**
 * Throws if this host's manager does not work although the cluster has a leader, which an upgrade must notice. A lost
 * quorum is no reason to avoid a node, because it affects all managers and no visitor.
 */
async function checkManager({ access, clock, membership }: Deps, call: Call): Promise<void> {
  const isLeaderless = () => membership.observer()?.isLeaderless === true;
  const control = access.controlIfManager(call.caller);
  if (control === undefined || isLeaderless()) return;
  try {
    await withDeadline(clock, READY_TIMEOUT_MS, call.signal, (within) =>
      control.getCluster(within),
    );
  } catch (error) {
    // The session ends a moment after the loss of the leader.
    if (!isLeaderless()) throw error;
  }
}

function textReply(status: number, body: string): Reply {
  return { kind: 'text', status, body: `${body}\n`, contentType: 'text/plain; charset=utf-8' };
}
