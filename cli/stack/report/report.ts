// Step 7 of a deployment or a rollback prints its result, visits the URLs of the stack and reads its metric sources.

import type { ReleaseJson, VerdictJson } from '../../../shared/docker/api/release.ts';
import type { NodeJson, ServiceJson } from '../../../shared/docker/api/swarm.ts';
import { formatCompactDuration } from '../../../shared/docker/duration.ts';
import { messageOf } from '../../../shared/errors.ts';
import { STACK_LABEL } from '../../../shared/labels/names.ts';
import { verdictLines } from '../../../shared/project/verdict/text.ts';
import { printable } from '../../../shared/text/text.ts';
import type { Engine } from '../../engine/io/engine.ts';
import { readHttpsPort, readServerLoss } from '../../engine/io/problems.ts';
import { printLine, warn } from '../../output/io/output.ts';
import { styled } from '../../terminal/styled.ts';
import { printSources } from './io/print-sources.ts';
import { printVisits } from './io/print-visits.ts';
import { concludeAdvice, type Reporting } from './reporting.ts';
import { readyAddress } from './urls.ts';

const NS_PER_SECOND = 1e9;

export type Outcome = Readonly<{
  stack: string;
  /** The release that has succeeded, or that the command no longer follows. Undefined if none was recorded. */
  ended: ReleaseJson | undefined;
  /** Without `ended`, the release since which the stack is unchanged. */
  newest?: ReleaseJson | undefined;
}>;

export async function report(
  engine: Engine,
  { stack, ended, newest }: Outcome,
  { detach, reporting }: Readonly<{ detach: boolean; reporting: Reporting }>,
): Promise<void> {
  const cluster = clusterName(engine);
  if (ended === undefined) {
    if (detach) return;
    const since = newest === undefined ? '' : `, unchanged since release ${newest.Number}`;
    printLine([styled('success', `Stack ${stack} is ready`), ` on ${cluster}${since}`]);
  } else if (ended.State === 'deployed') {
    printLine([
      styled('success', `Deployed release ${ended.Number} of stack ${stack}`),
      ` on ${cluster} in ${durationOf(ended)}`,
    ]);
  } else {
    printLine(
      `Release ${ended.Number} of stack ${stack} continues on ${cluster}: see "shoal stack history ${stack}"`,
    );
    return;
  }
  const verdict = ended?.Verdict;
  await printUrls(engine, stack, reporting, verdict);
  for (const { severity, text } of verdictLines(verdict && { ...verdict, Addresses: [] }))
    if (severity !== 'none') warn(text);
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
async function printUrls(
  engine: Engine,
  stack: string,
  reporting: Reporting,
  verdict: VerdictJson | undefined,
): Promise<void> {
  try {
    const [services, losses, httpsPort, managers] = await Promise.all([
      engine.get<ServiceJson[]>('/services', { label: [`${STACK_LABEL}=${stack}`] }),
      readServerLoss(engine, stack),
      readHttpsPort(engine),
      engine.get<NodeJson[]>('/nodes', { role: ['manager'] }),
    ]);
    const { advice } = reporting;
    advice.load(services);
    const base = { httpsPort, nodeAddress: readyAddress(managers) };
    const warnings = await printVisits(engine, services, base, reporting, verdict);
    warnings.push(...(await printSources(engine, services)));
    concludeAdvice(advice, losses);
    for (const warning of warnings) warn(warning);
  } catch (error) {
    warn(`cannot check the URLs of stack ${stack}: ${messageOf(error)}`);
  }
}
