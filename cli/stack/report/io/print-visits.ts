import { setTimeout as sleep } from 'node:timers/promises';
import type { VerdictJson } from '../../../../shared/docker/api/release.ts';
import type { RouteJson, RoutesJson, VisitJson } from '../../../../shared/docker/api/routes.ts';
import type { ServiceJson, TaskJson } from '../../../../shared/docker/api/swarm.ts';
import { messageOf } from '../../../../shared/errors.ts';
import { PORT_PROBE_LABEL } from '../../../../shared/labels/names.ts';
import { withPortRanges } from '../../../../shared/text/port-ranges.ts';
import { printable } from '../../../../shared/text/text.ts';
import type { Engine } from '../../../engine/io/engine.ts';
import { readProblems } from '../../../engine/io/problems.ts';
import { isTerminal, printLine } from '../../../output/io/output.ts';
import { lastOutput } from '../../../service/io/service-logs.ts';
import { styled } from '../../../terminal/styled.ts';
import type { Reporting } from '../reporting.ts';
import { type Address, serviceAddresses, type UrlBase } from '../urls.ts';
import { addressLine, isVisitOf, type VisitedRoutes, visitedUrl } from '../visit-text.ts';
import type { GivenAdvice } from './given-advice.ts';

/** The clocks of the leader and of a task's node differ slightly. */
const CLOCK_MARGIN_MS = 100;
/** A server can log an error after it has sent the response. */
const LOG_DELAY_MS = 500;

/**
 * Prints each address of a stack with the result of its visit. Returns the warnings about what the cluster has observed.
 * Without a complete verdict, the leader visits the addresses now.
 */
export async function printVisits(
  engine: Engine,
  services: readonly ServiceJson[],
  base: UrlBase,
  { advice, isVerbose }: Reporting,
  stored?: VerdictJson,
): Promise<string[]> {
  const verdict = stored?.Omitted ? undefined : stored;
  const warnings: string[] = [];
  const failed = (action: string) => (error: unknown) => {
    warnings.push(`cannot ${action}: ${messageOf(error)}`);
    return undefined;
  };
  const ids = new Set(serviceAddresses(services, base).map((one) => one.serviceId));
  const query = [...ids].map((id) => `dns=${id}${verdict ? '' : `&probe=${id}`}`).join('&');
  const [listed, problems] = await Promise.all([
    ids.size > 0
      ? engine
          .get<RoutesJson>(`/routes?${query}`)

          .catch(failed('visit the stack'))
      : undefined,
    readProblems(engine).catch(failed('read the problems of the stack')),
  ]);
  const Visits = verdict?.Addresses.flatMap(({ Visit }) => Visit ?? []);
  const routes = Visits ? { Routes: listed?.Routes ?? [], Visits } : listed;
  const addresses = serviceAddresses(services, base);
  const lines = addresses.map((address) => addressLine(address, routes, verdict));
  for (const line of isTerminal() && !isVerbose ? withPortRanges(lines) : lines) {
    const [url = ''] = line.split(' ', 1);
    printLine(['  ', styled('heading', url), line.slice(url.length)]);
  }
  if (ids.size === 0)
    printLine('  No public address: no service has "ports" or a host name in "x-http"');

  const faults = routes?.Visits?.filter((visit) => visit.Error !== undefined) ?? [];
  warnings.push(
    ...(await Promise.all(
      faults.map((visit) => visitWarning(engine, visit, services, addresses, advice)),
    )),
  );
  const unanswered = services.filter((service) => isUnanswered(service, routes));
  const crashes = unanswered.map((service) =>
    crashWarning(engine, service).catch(failed(`read the tasks of ${service.Spec.Name}`)),
  );
  for (const warning of await Promise.all(crashes)) if (warning) warnings.push(warning);
  for (const { Kind, Object: subject, Cause } of problems?.Problems ?? [])
    if (Kind === 'name-not-found' && services.some(({ ID }) => ID === subject.ID))
      warnings.push(printable(`${subject.Name}: ${Cause}`));
  return warnings;
}

async function visitWarning(
  engine: Engine,
  visit: VisitJson,
  services: readonly ServiceJson[],
  addresses: readonly Address[],
  advice: GivenAdvice,
): Promise<string> {
  const { ServiceID, ServiceName, TaskID: id, Time } = visit;
  const url = addresses.find((address) => isVisitOf(visit, address))?.url;
  const subject = url ? visitedUrl(url, visit) : ServiceName;
  // The visit of a port names a node's address as its host, because the site's own name is unknown.
  const isRejectedHost = visit.Status === 400 && visit.PublishedPort !== undefined;
  const summary = printable(
    isRejectedHost
      ? `${subject} does not work at that address: ${visit.Error}. It is unknown whether it works under a host name. If it does, set ${PORT_PROBE_LABEL}=false in "deploy.labels".`
      : `${subject} does not work: ${visit.Error}.`,
  );
  // A correct site can reject that address at every deployment, so its log lines are standing advice.
  if (isRejectedHost && !advice.isDue(`port ${visit.PublishedPort}`, visit.Error)) return summary;
  const spec = services.find(({ ID }) => ID === ServiceID)?.Spec;
  const hasTty = spec?.TaskTemplate.ContainerSpec?.TTY === true;
  await sleep(LOG_DELAY_MS);
  const output = await lastOutput(engine, { id, hasTty }, Date.parse(Time) - CLOCK_MARGIN_MS);
  return output.length > 0
    ? [summary, ...output].join('\n')
    : `${summary} ${logAdvice(ServiceName)}`;
}

/** Reports whether an address of a service has sent no response, although the service should have a task. */
function isUnanswered({ ID }: ServiceJson, routes: VisitedRoutes | undefined): boolean {
  const isDown = (route: RouteJson) =>
    route.ServiceID === ID && route.ReadyBackends === 0 && route.DesiredBackends > 0;
  const isSilent = (visit: VisitJson) =>
    visit.ServiceID === ID && visit.Status === undefined && visit.Error === undefined;
  return routes !== undefined && (routes.Routes.some(isDown) || !!routes.Visits?.some(isSilent));
}

/** Describes a task that has failed after the release had accepted it, such as a server that listens before it loads its code. */
async function crashWarning(
  engine: Engine,
  { ID, Spec, UpdatedAt }: ServiceJson,
): Promise<string | undefined> {
  const timeOf = (task: TaskJson) => Date.parse(task.Status.Timestamp ?? '');
  const [task] = (await engine.get<TaskJson[]>('/tasks', { service: [ID] }))
    .filter((one) => one.Status.State === 'failed' && timeOf(one) >= Date.parse(UpdatedAt ?? ''))
    .sort((a, b) => timeOf(b) - timeOf(a));
  if (task === undefined) return undefined;
  const hasTty = task.Spec.ContainerSpec?.TTY === true;
  const summary = `${Spec.Name} does not respond, and a task has failed: ${task.Status.Err}`;
  return [printable(summary), ...(await lastOutput(engine, { id: task.ID, hasTty }))].join('\n');
}

function logAdvice(service: string): string {
  return `Read "shoal service logs --tail 50 ${service}".`;
}
