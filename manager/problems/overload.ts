import type { AutoscaleMetric, Overload } from '../../shared/gen/shoal/v1/autoscale.ts';
import type { Autoscaling, Service } from '../../shared/gen/shoal/v1/objects.ts';
import { STACK_LABEL } from '../../shared/labels/names.ts';
import { sourceOf } from '../../shared/model/autoscale/sources.ts';
import { type OverloadReason, scalingOf } from '../model/services/scaling.ts';
import type { Finding } from './finding.ts';

const DEPENDENCIES = "check the service's dependencies and the load of its nodes";
const FOOTPRINT = 'reduce what an idle task uses';
const WORKERS = 'check that the workers take jobs from this queue';
const CHECKS: Readonly<Record<string, string>> = {
  latency: DEPENDENCIES,
  concurrency: DEPENDENCIES,
  cpu: FOOTPRINT,
  memory: FOOTPRINT,
  pids: FOOTPRINT,
};

/** The ways to divide work among all tasks, by the kind of client that keeps it on a few. */
const BALANCING = {
  'clients that keep a connection open': (name: string) => [
    'give the service an internal route, as in "x-http: {port: 8000, internal: true}"',
    `let them balance over the addresses of "tasks.${name}" or of "endpoint_mode: dnsrr"`,
    'set a maximum connection age in the server',
  ],
  'queue workers': () => ["lower the consumer's prefetch"],
};

function balancingRemedy(name: string): string {
  const ways = Object.entries(BALANCING).map(
    ([clients, of]) => `For ${clients}, ${of(name).join(', or ')}`,
  );
  return ['divide the work among all tasks', ...ways].join('. ');
}

/**
 * Reports the overload or the shortage that the autoscaler has recorded, with the remedy for its reason. `oneCopy` returns why
 * the replicas cannot use another node, which then would not help.
 */
export function overloaded(
  scaling: Autoscaling | undefined,
  service: Service,
  oneCopy?: () => string | undefined,
): Finding {
  const overload = scaling?.memory?.overload ?? shortageOf(scaling);
  const rules = scalingOf(service);
  if (overload === undefined || rules === undefined) return {};
  const name = service.spec?.name ?? '';
  const isInStack = service.spec?.labels[STACK_LABEL] !== undefined;
  const explain = `"shoal service explain ${name}"`;
  const remedies: Record<OverloadReason, string> = {
    'at-max': `run "shoal service autoscale ${name} --max ${2 * rules.max}"${isInStack ? ', and raise "max" in the Compose file too' : ''}`,
    'no-room': `add a node with "shoal node add ADDRESS", or read ${explain} for the reason on each node. If the tasks need less memory than expected, raise "min", which adds them regardless`,
    'no-help': `read "shoal service logs --tail 50 ${name}", and ${checksFor(rules.metrics)}`,
    'no-cpu': `add a node with "shoal node add ADDRESS", or read "shoal top" for the services that use the CPUs. If the service is at its maximum, move tasks to the new node with "shoal service rebalance ${name}"`,
    unbalanced: balancingRemedy(name),
    held: `add tasks with "shoal scale ${name}=${rules.max}", and read ${explain}`,
  };
  const limit = ['no-room', 'no-cpu'].includes(overload.reason) ? oneCopy?.() : undefined;
  const remedy = limit ?? (remedies[overload.reason as OverloadReason] as string | undefined);
  return { cause: overload.cause, ...(remedy && { remedy }) };
}

/** Returns the remedy for a route that is down because the service cannot grow. A hung application looks the same. */
export function capacityRemedy(
  scaling: Autoscaling | undefined,
  service: Service,
  oneCopy?: () => string | undefined,
): string | undefined {
  const { remedy } = overloaded(scaling, service, oneCopy);
  if (remedy === undefined || scaling?.memory?.overload?.reason === 'no-help') return undefined;
  return `the service may be overloaded: ${remedy}. If that does not help, read "shoal service logs --tail 50 ${service.spec?.name}"`;
}

/** Returns what to check if more tasks do not help one of the metrics. */
function checksFor(metrics: readonly AutoscaleMetric[]): string {
  const checks = metrics.flatMap((metric) =>
    sourceOf(metric)?.isQueue ? WORKERS : (CHECKS[metric.kind?.$case ?? ''] ?? []),
  );
  return [...new Set(checks), 'raise the target'].join(', or ');
}

function shortageOf(scaling: Autoscaling | undefined): Omit<Overload, 'atMs'> | undefined {
  const shortage = scaling?.memory?.shortage;
  if (shortage === undefined || shortage.needsIdleCpu) return undefined;
  const cause = `its load calls for more tasks, and no node has room for another task: ${shortage.obstacle}`;
  return { reason: 'no-room', cause };
}
