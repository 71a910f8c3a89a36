// Shows the progress of a release that the leader executes.

import type { ReleaseJson } from '../../../shared/docker/api/release.ts';
import type { TaskJson } from '../../../shared/docker/api/swarm.ts';
import { messageOf } from '../../../shared/errors.ts';
import { stackPath } from '../../../shared/project/steps/release.ts';
import { inputText, verdictLines } from '../../../shared/project/verdict/text.ts';
import { printable } from '../../../shared/text/text.ts';
import { type Engine, isNotFound } from '../../engine/io/engine.ts';
import { follow, type Operation, type Poll } from '../../follow/io/follow.ts';
import { repeat } from '../../follow/io/repeat.ts';
import {
  inform,
  isTerminal,
  printError,
  printLine,
  printNote,
  statusArea,
  warn,
} from '../../output/io/output.ts';
import { lastOutput } from '../../service/io/service-logs.ts';
import { isApplied, progressLines, releaseProgress } from '../../service/progress-lines.ts';
import { conversionLine } from '../../volume/replacement-text.ts';
import { failureAdvice, failureSummary } from '../report/report.ts';
import { NoticeFilter, type Reporting } from '../report/reporting.ts';
import { STEP_LABELS } from '../steps.ts';

/** The user waits for the end of a release, and one small read shows it. */
const POLL_MS = 100;

export type FollowOptions = Readonly<{
  signal: AbortSignal;
  /** If true, the client stops following once the services are changed, without waiting until they are ready. */
  detach: boolean;
  reporting: Reporting;
  /** The value of `--timeout`. The leader applies it to each wait, and the client to a wait during which it loses the managers. */
  timeoutMs?: number | undefined;
  /** The warnings that were printed with the plan, and that the release can repeat. */
  shownWarnings?: readonly string[];
}>;

/**
 * Prints each change of a release as the leader applies it, and returns the release when it has succeeded. Throws if the
 * release fails, after following its undo. Nothing that happens to the client affects the release.
 */
export async function followRelease(
  engine: Engine,
  first: ReleaseJson,
  options: FollowOptions,
): Promise<ReleaseJson> {
  const { Stack, Number: number } = first;
  // A repeated command joins the release in progress, whose earlier changes it does not print.
  const applied = first.Services.filter(({ Applied }) => Applied > 0).length;
  let followed = `release ${number}`;
  try {
    const release = await untilEnded(engine, first, options, applied);
    if (release.State === 'deployed' || release.State === 'deploying') return release;
    const problem = await problemOf(engine, release);
    const mayBeUndone = release.State === 'failed' && release.Atomic;
    const endedAtMs = performance.now();
    const lookup = operationOf(first, options, () => endedAtMs);
    const next = mayBeUndone
      ? await repeat(() => read(engine, Stack, number + 1), lookup)
      : undefined;
    if (release.State !== 'failed') throw new Error(problem);
    printError(problem);
    const summary = failureSummary(engine, release);
    if (next?.Kind !== 'undo') throw new Error(`${summary}. ${failureAdvice(release)}`);
    followed = `the rollback of release ${number}`;
    const undo = await untilEnded(engine, next, { ...options, detach: false }, 0);
    const unrestored = unrestoredFiles(undo);
    for (const line of unrestored) warn(line);
    const kept = [
      ...heldInputs(undo),
      ...(unrestored.length > 0 ? ['the files that were not applied'] : []),
    ];
    const exception = kept.length > 0 ? `, except for ${kept.join('; ')}` : '';
    const broken = undo.Verdict?.Addresses.find(({ Result }) => Result === 'failed');
    const rest = broken ? `. ${broken.Address} still fails: ${broken.Reason}` : '';
    throw new Error(
      undo.State === 'deployed'
        ? printable(`${summary}, and stack ${Stack} was rolled back${exception}${rest}`)
        : `${summary}, and its rollback did not finish: ${await problemOf(engine, undo)}`,
    );
  } catch (error) {
    if (options.signal.aborted)
      inform(`${followed} continues in the cluster: see "shoal stack history ${Stack}"`);
    throw error;
  }
}

/** Returns the release once it is no longer deploying, or with `detach` once its services are changed. */
async function untilEnded(
  engine: Engine,
  first: ReleaseJson,
  options: FollowOptions,
  skipped: number,
): Promise<ReleaseJson> {
  const { detach, reporting } = options;
  const notices = new NoticeFilter(reporting);
  if (first.Kind !== 'deploy') printLine(rollbackHeading(first));
  let [printed, warned] = [skipped, 0];
  const converted = new Set<string>();
  let unread: ReleaseJson | undefined = first;
  let latest = first;
  // Each change of a service starts another wait.
  let changedAtMs = performance.now();
  // On a terminal, a line for each service replaces the line for each change.
  const isLive = !detach && isTerminal() && process.stderr.isTTY && statusArea().maxLines > 1;
  const poll: Poll<ReleaseJson> = async (show) => {
    const release = unread ?? (await read(engine, first.Stack, first.Number));
    unread = undefined;
    if (release === undefined)
      throw new Error(`stack ${first.Stack} was removed during release ${first.Number}`);
    latest = release;
    for (const transfer of release.Transfers ?? []) {
      const { Kind, From, NodeName } = transfer;
      if (Kind !== 'conversion' || NodeName === '' || converted.has(From)) continue;
      converted.add(From);
      printLine(printable(conversionLine(transfer)));
    }
    const applied = release.Services.filter(({ Applied }) => Applied > printed);
    for (const { Name, Action, Applied } of applied.sort((a, b) => a.Applied - b.Applied)) {
      if (Action !== 'keep' && !isLive) printLine(`${STEP_LABELS[Action][1]} ${Name}`);
      printed = Applied;
      changedAtMs = performance.now();
    }
    for (const warning of release.Warnings.slice(warned))
      if (!options.shownWarnings?.includes(warning)) warn(warning);
    warned = release.Warnings.length;
    const isRunning = release.State === 'deploying' || release.State === 'paused';
    if (detach && isRunning && isApplied(release)) return { ...release, State: 'deploying' };
    if (release.State !== 'deploying') return release;
    for (const line of notices.update(release.Waiting, performance.now())) printNote(`${line}\n`);
    show(progressLines(releaseProgress(release), statusArea()).join('\n'));
    return undefined;
  };
  try {
    const operation = operationOf(first, options, () => changedAtMs);
    return await follow({ ...operation, intervalMs: POLL_MS }, poll);
  } finally {
    if (latest.State === 'failed' || latest.State === 'paused')
      for (const line of notices.withheld) printNote(`${line}\n`);
    const Services = latest.Services.filter(
      ({ Name, Action }) =>
        reporting.isVerbose || Action !== 'keep' || Name === latest.FailedService,
    );
    // After a success, these lines would only repeat the plan.
    if (isLive && (reporting.isVerbose || latest.State !== 'deployed'))
      for (const line of progressLines(releaseProgress({ ...latest, Services })))
        printLine(printable(line));
  }
}

/** Names the changes of the failed release that an undo has kept on purpose. */
function heldInputs({ Verdict }: ReleaseJson): string[] {
  return (Verdict?.Inputs ?? [])
    .filter(({ Result }) => Result === 'held')
    .map(({ Kind, Names, Service }) => `${inputText(Kind, Names)} of ${Service}`);
}

/** Returns the lines of an undo's verdict about the files that it has not restored. */
function unrestoredFiles({ Verdict }: ReleaseJson): string[] {
  if (Verdict === undefined) return [];
  const Inputs = Verdict.Inputs.filter(({ Kind }) => Kind === 'file');
  return verdictLines({ ...Verdict, Inputs })
    .filter(({ result }) => result === 'not-applied')
    .map(({ text }) => text);
}

/** `sinceMs` returns the monotonic time at which the current wait began. */
function operationOf(
  { Stack, Number: number }: ReleaseJson,
  { signal, timeoutMs }: FollowOptions,
  sinceMs: () => number,
): Operation {
  const deadlineMs = timeoutMs ? () => sinceMs() + timeoutMs : undefined;
  return {
    subject: `release ${number}`,
    check: `shoal stack history ${Stack}`,
    signal,
    deadlineMs,
  };
}

function rollbackHeading({ Number: number, RollbackTo }: ReleaseJson): string {
  return `Rolling back${RollbackTo ? ` to release ${RollbackTo}` : ''} as release ${number}`;
}

async function problemOf(engine: Engine, release: ReleaseJson): Promise<string> {
  const { State, Message, Number: number, FailedTaskID } = release;
  if (State === 'superseded') return `release ${number} was superseded by a newer one`;
  if (State === 'cancelled') return `release ${number} was ${Message}`;
  if (State === 'paused')
    return `${Message}\nRelease ${number} is paused. It continues automatically once the cause is resolved. To check it, run "shoal stack history ${release.Stack}".`;
  if (FailedTaskID === undefined) return Message;
  const output = await engine.get<TaskJson>(`/tasks/${FailedTaskID}`).then(
    ({ ID, Spec }) => lastOutput(engine, { id: ID, hasTty: Spec.ContainerSpec?.TTY === true }),
    (error: unknown) => [`Cannot read the log of task ${FailedTaskID}: ${messageOf(error)}`],
  );
  return [Message, ...output].join('\n');
}

/** Returns undefined if the release does not exist. */
async function read(
  engine: Engine,
  stack: string,
  number: number,
): Promise<ReleaseJson | undefined> {
  try {
    return await engine.get<ReleaseJson>(`${stackPath(stack)}/releases/${number}`);
  } catch (error) {
    if (isNotFound(error)) return undefined;
    throw error;
  }
}
