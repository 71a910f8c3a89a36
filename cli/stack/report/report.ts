// The last lines of a deployment or a rollback.

import type { ReleaseJson } from '../../../shared/docker/api/release.ts';
import type { NodeJson, ServiceJson } from '../../../shared/docker/api/swarm.ts';
import { formatCompactDuration } from '../../../shared/docker/duration.ts';
import { messageOf } from '../../../shared/errors.ts';
import { STACK_LABEL } from '../../../shared/labels/names.ts';
import { printable } from '../../../shared/text/text.ts';
import type { Engine } from '../../engine/io/engine.ts';
import { readServerLoss } from '../../engine/io/problems.ts';
import { printLine, warn } from '../../output/io/output.ts';
import { readHttpsPort } from './io/https-port.ts';
import { printVisits } from './io/print-visits.ts';
import { concludeAdvice, type Reporting } from './reporting.ts';
import { readyAddress } from './urls.ts';

const NS_PER_SECOND = 1e9;

/** Prints the result of a release that has succeeded, or that the command no longer follows. */
export async function printRelease(
  engine: Engine,
  release: ReleaseJson,
  reporting: Reporting,
): Promise<void> {
  const { Stack, Number: number, State } = release;
  if (State !== 'deployed') {
    printLine(
      `Release ${number} of stack ${Stack} continues on ${clusterName(engine)}: see "shoal stack history ${Stack}"`,
    );
    return;
  }
  printLine(
    `Deployed release ${number} of stack ${Stack} on ${clusterName(engine)} in ${durationOf(release)}`,
  );
  await printUrls(engine, Stack, reporting);
}

/** Prints the result of a deployment that has recorded no release. `newest` is the release that the stack still matches. */
export async function printReadyStack(
  engine: Engine,
  stack: string,
  newest: ReleaseJson | undefined,
  reporting: Reporting,
): Promise<void> {
  const release = newest === undefined ? '' : `, unchanged since release ${newest.Number}`;
  printLine(`Stack ${stack} is ready on ${clusterName(engine)}${release}`);
  await printUrls(engine, stack, reporting);
}

/** Names a failed release with its cluster and its duration. */
export function failureSummary(engine: Engine, release: ReleaseJson): string {
  return `release ${release.Number} failed on ${clusterName(engine)} after ${durationOf(release)}`;
}

/** Returns what a user can do after a release has failed without an automatic rollback. */
export function failureAdvice({ Stack, Number: number, Kind, FailedService }: ReleaseJson): string {
  const rollback =
    Kind === 'deploy' && number > 1 ? `, or run "shoal stack rollback ${Stack}"` : '';
  const details = FailedService
    ? ` For details, run "shoal service explain ${FailedService}".`
    : '';
  return `Fix the cause and deploy again${rollback}.${details}`;
}

/** A cluster has no name of its own, so this returns the context or the address that selects it. */
function clusterName(engine: Engine): string {
  return `cluster ${printable(engine.context ?? engine.url)}`;
}

function durationOf({ CreatedAt, FinishedAt = CreatedAt }: ReleaseJson): string {
  const seconds = Math.max(1, Math.round((Date.parse(FinishedAt) - Date.parse(CreatedAt)) / 1000));
  return formatCompactDuration(seconds * NS_PER_SECOND);
}

/** The deployment has succeeded, so a failed read is only a warning. */
async function printUrls(engine: Engine, stack: string, reporting: Reporting): Promise<void> {
  try {
    const [services, losses = [], httpsPort, managers] = await Promise.all([
      engine.get<ServiceJson[]>('/services', { label: [`${STACK_LABEL}=${stack}`] }),
      readServerLoss(engine, stack),
      readHttpsPort(engine),
      engine.get<NodeJson[]>('/nodes', { role: ['manager'] }),
    ]);
    const { advice } = reporting;
    advice.load(services);
    const base = { httpsPort, nodeAddress: readyAddress(managers) };
    const warnings = await printVisits(engine, services, base, advice);
    concludeAdvice(advice, losses);
    for (const warning of warnings) warn(warning);
  } catch (error) {
    warn(`cannot check the URLs of stack ${stack}: ${messageOf(error)}`);
  }
}
