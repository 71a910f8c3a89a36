import { addressText } from '../../../shared/dashboard/route-text.ts';
import type { RoutesJson, VisitJson } from '../../../shared/docker/api/routes.ts';
import type { ServiceJson } from '../../../shared/docker/api/swarm.ts';
import { messageOf } from '../../../shared/errors.ts';
import { printable } from '../../../shared/text/text.ts';
import type { Engine } from '../../engine/io/engine.ts';
import { ifUnsupported, readProblems } from '../../engine/io/problems.ts';
import { printLine } from '../../output/io/output.ts';
import { lastOutput } from '../../service/io/service-logs.ts';
import { type Address, serviceAddresses, type UrlBase } from '../urls.ts';
import { addressLine, isVisitOf, visitedUrl } from '../visit-text.ts';

/** The clocks of the leader and of a task's node differ slightly. */
const CLOCK_MARGIN_MS = 100;

/** Prints each address of a stack with the result of its visit. Returns the warnings about what the cluster has observed. */
export async function printVisits(
  engine: Engine,
  services: readonly ServiceJson[],
  base: UrlBase,
): Promise<string[]> {
  const warnings: string[] = [];
  const failed = (action: string) => (error: unknown) => {
    warnings.push(`cannot ${action}: ${messageOf(error)}`);
    return undefined;
  };
  // The URLs of routes are unknown without the port of the proxies, but the routes exist.
  const ids = new Set(
    serviceAddresses(services, { ...base, httpsPort: 443 }).map((one) => one.serviceId),
  );
  const query = [...ids].map((id) => `probe=${id}`).join('&');
  const [routes, problems] = await Promise.all([
    ids.size > 0
      ? engine
          .get<RoutesJson>(`/routes?${query}`)
          .catch(ifUnsupported)
          .catch(failed('visit the stack'))
      : undefined,
    readProblems(engine).catch(failed('read the problems of the stack')),
  ]);
  const addresses = serviceAddresses(services, base);
  for (const address of addresses) printLine(`  ${addressLine(address, routes)}`);
  if (ids.size === 0) printLine('  No public address: no service has "ports" or "x-http"');

  const faults = routes?.Visits?.filter((visit) => visit.Error !== undefined);
  warnings.push(
    ...(faults === undefined
      ? probeWarnings(routes)
      : await Promise.all(faults.map((visit) => visitWarning(engine, visit, services, addresses)))),
  );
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
): Promise<string> {
  const { ServiceID, ServiceName, TaskID: id, Time } = visit;
  const url = addresses.find((address) => isVisitOf(visit, address))?.url;
  const summary = printable(
    `${url ? visitedUrl(url, visit) : ServiceName} does not work: ${visit.Error}.`,
  );
  const spec = services.find(({ ID }) => ID === ServiceID)?.Spec;
  const hasTty = spec?.TaskTemplate.ContainerSpec?.TTY === true;
  const output = await lastOutput(engine, { id, hasTty }, Date.parse(Time) - CLOCK_MARGIN_MS);
  return output.length > 0
    ? [summary, ...output].join('\n')
    : `${summary} ${logAdvice(ServiceName)}`;
}

/** Managers before version 0.6.0 report only the errors of their probes. */
function probeWarnings(routes: RoutesJson | undefined): string[] {
  return (routes?.Routes ?? []).flatMap((route) => {
    const { ProbeError, ServiceName, Hosts } = route;
    if (ProbeError === undefined || Hosts[0] === undefined) return [];
    return `${addressText(Hosts[0], route)} does not work: ${ProbeError}. ${logAdvice(ServiceName)}`;
  });
}

function logAdvice(service: string): string {
  return `Read "shoal service logs --tail 50 ${service}".`;
}
