// The hidden command that a manager's agent runs in a container. It is `shoal deploy`, but it stops instead of asking.

import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { resolve } from 'node:path';
import { stripVTControlCharacters } from 'node:util';
import { messageOf } from '../../../shared/errors.ts';
import type {
  ClientOutcome,
  ClientResult,
  DeployJob,
  Outcome,
} from '../../../shared/git/protocol.ts';
import { shortCommit } from '../../../shared/git/text.ts';
import type { Finding } from '../../../shared/project/plan/findings.ts';
import { planLines } from '../../../shared/project/plan/text.ts';
import { ImageLookups } from '../../../shared/project/resolve/image-lookups.ts';
import { clusterFeatures } from '../../../shared/project/steps/check-steps.ts';
import {
  DEFAULT_RELEASE_TIMEOUT_MS,
  noteOf,
} from '../../../shared/project/steps/release-limits.ts';
import { isOutsideError } from '../../../shared/reasons/outside.ts';
import { type Mask, maskOf } from '../../../shared/text/mask.ts';
import { FULL_LOG } from '../../build/io/build-log.ts';
import type { ServiceBuilder } from '../../build/io/service-builder.ts';
import { type Engine, EngineError } from '../../engine/io/engine.ts';
import { useDownloadedCommit } from '../../files/io/checkout.ts';
import { noteRead, observeReadsWith } from '../../files/io/read-observer.ts';
import { engineFor } from '../../follow/io/engine-for.ts';
import { OutageError } from '../../follow/io/follow.ts';
import { completeHintsWith } from '../../output/io/output.ts';
import { acceptEnvironment } from '../../project/io/locate.ts';
import { destructiveRefusal } from '../../stack/ask/review.ts';
import { BuildReuse } from '../../stack/build/io/build-reuse.ts';
import { deploy } from '../../stack/deploy.ts';
import type { ComposeBuild } from '../../stack/load/builds.ts';
import type { DeployOptions } from '../../stack/options.ts';
import type { StackChange } from '../../stack/plan/change.ts';
import { copyTrial } from '../../stack/plan/check.ts';
import { reportingOf } from '../../stack/report/reporting.ts';
import { isWorthRetrying, openQuestions, upgradedDatabases } from '../questions.ts';
import { CheckoutGaps, listContexts } from './checkout-gaps.ts';

const MAX_LINE_LENGTH = 65_536;

/** Ends a deployment before it has changed anything. */
class Stop extends Error {
  readonly outcome: ClientOutcome;
  constructor(outcome: ClientOutcome) {
    super(outcome.kind);
    this.outcome = outcome;
  }
}

/** Deploys the checkout in the working directory, and writes the result to a file. */
export async function runGitDeploy([
  jobPath = '',
  resultPath = '',
]: readonly string[]): Promise<void> {
  const job = JSON.parse(readFileSync(jobPath, 'utf8')) as DeployJob;
  const addresses = [process.env.DOCKER_HOST ?? ''];
  const engine = engineFor({ waits: true }, () => ({ addresses }));
  // The Compose files must not see a variable that the user has not set.
  for (const name of Object.keys(process.env)) delete process.env[name];
  completeHintsWith((text) => withoutSocket(engine, text));
  const reuse = new BuildReuse(job.images);
  const gaps = new CheckoutGaps(process.cwd(), job.submodules);
  observeReadsWith((path) => gaps.note(path));
  const write = (result: ClientResult) =>
    writeFileSync(resultPath, JSON.stringify({ ...result, images: reuse.images }));
  const missing = new Set<string>();
  const outcome = await deployCommit(engine, job, reuse, gaps, missing, () => write({})).then(
    (): Outcome => ({ kind: 'done' }),
    // Missing content can cause any error.
    (error: unknown) =>
      gaps.outcome() ?? { ...outcomeOf(engine, error), missingValues: [...missing] },
  );
  write({ outcome });
}

async function deployCommit(
  engine: Engine,
  job: DeployJob,
  reuse: BuildReuse,
  gaps: CheckoutGaps,
  missing: Set<string>,
  onBuilt: () => void,
): Promise<void> {
  const { stack, settings, approval } = job;
  const { path, composeFiles, envFiles, profiles, environment, timeoutMs } = settings;
  noteRead(resolve(path));
  if (path !== '' && !existsSync(path)) throw new Error(`the commit has no directory ${path}`);
  useDownloadedCommit(process.cwd(), job.hash);
  if (environment !== '') acceptEnvironment(environment, stack);
  process.chdir(path || '.');
  const flags = {
    stack,
    prune: true,
    // The logins of the manager's own user must not reach a stack.
    'no-with-registry-auth': true,
    'compose-file': composeFiles,
    'env-file': envFiles,
    profile: profiles,
    'keep-file': approval?.keepFiles ?? [],
    'overwrite-file': approval?.overwriteFiles ?? [],
    ...(environment !== '' && { environment }),
  };
  const options: DeployOptions = {
    signal: new AbortController().signal,
    reporting: reportingOf({}),
    detach: false,
    withinMs: timeoutMs || DEFAULT_RELEASE_TIMEOUT_MS,
    timeoutMs: timeoutMs || undefined,
    note: noteOf(`${shortCommit(job.hash)} ${job.subject}`),
    allowDowntime: approval?.allowDowntime,
    allowSharedVolumes: approval?.allowSharedVolumes,
    consent: {
      yes: true,
      'keep-data': approval?.keepData,
      'allow-destructive': approval?.allowDestructive,
    },
    buildPlace: 'cluster',
    onSteps: onBuilt,
    unattended: {
      async beforeBuilds({ builds }) {
        // A build reports its own missing files later, with the name of its service.
        for (const { options } of builds) await listContexts(options).catch(() => undefined);
        requireComplete(gaps);
      },
      reuse,
      builder: (build, { source, builds }) =>
        withMaskedLog(
          withServiceNames(build, builds),
          maskOf(Object.values(source.generation.drawn)),
        ),
      async review(change, findings) {
        requireComplete(gaps);
        // A stored value also answers the questions about generated variables.
        const drawn = findings.flatMap((one) =>
          one.code === 'value-generated-for-data' ? one.variables : [],
        );
        for (const name of [...change.adoptedVariables, ...drawn]) missing.add(name);
        await review(engine, job, change, findings, options);
      },
      // A manager of 0.7.0 rolls back only on request, and then also a database.
      isAtomic: async ({ planInput }) =>
        (await clusterFeatures(engine)).has('default-rollback')
          ? undefined
          : upgradedDatabases(planInput.transition).length === 0,
    },
  };
  const onMissing = (name: string) => missing.add(name);
  await deploy(
    engine,
    { flags, rest: [], isCheckout: true, onMissing, keepsTags: true, isFromGit: true },
    options,
  );
}

function requireComplete(gaps: CheckoutGaps): void {
  const outcome = gaps.outcome();
  if (outcome !== undefined) throw new Stop(outcome);
}

/** Names the services of a build in its log and in its error. */
function withServiceNames(build: ServiceBuilder, builds: readonly ComposeBuild[]): ServiceBuilder {
  return async (repositories, options, log = FULL_LOG) => {
    const names = builds
      .filter(({ repository }) => repositories.includes(repository))
      .map(({ service }) => service)
      .join(', ');
    log.write(`Building ${names}\n`);
    return build(repositories, options, log).catch((cause: unknown) => {
      const message = `cannot build ${names}: ${stripVTControlCharacters(messageOf(cause))}`;
      throw isTemporary(cause)
        ? new Stop({ kind: 'retry', message })
        : new Error(message, { cause });
    });
  };
}

/** The leader masks the stored values, but a generated value is stored only after the builds. */
function withMaskedLog(build: ServiceBuilder, mask: Mask): ServiceBuilder {
  return async (repositories, options, log = FULL_LOG) => {
    // A value can span two chunks, so an unfinished line waits for its end.
    let rest = '';
    const write = (text: string) => {
      const end = text.lastIndexOf('\n') + 1;
      if (end > 0) log.write(mask(stripVTControlCharacters(rest + text.slice(0, end))));
      rest = ((end > 0 ? '' : rest) + text.slice(end)).slice(0, MAX_LINE_LENGTH);
    };
    try {
      return await build(repositories, options, { ...log, write });
    } finally {
      if (rest !== '') write('\n');
    }
  };
}

/** Throws a Stop unless the plan can be applied. */
async function review(
  engine: Engine,
  { stack, approval, isFirst, retries }: DeployJob,
  change: StackChange,
  findings: readonly Finding[],
  options: DeployOptions,
): Promise<void> {
  await requireImages(engine, change);
  const { transition, files } = change.planInput;
  const isTakeover = isFirst && !change.isNew && !change.newest?.Commit && change.steps.length > 0;
  const { unsetVariables, adoptedVariables } = change;
  const input = { stack, findings, transition, isTakeover, unsetVariables, adoptedVariables };
  const questions = openQuestions({ ...input, unplaced: change.storage.unplaced }, approval);
  if (questions.length === 0) return;
  if (isWorthRetrying(questions, retries))
    throw new Stop({ kind: 'retry', message: questions.map(({ text }) => text).join('; ') });
  const refusal = await destructiveRefusal(findings, copyTrial(engine, change, options));
  const lines = planLines({ cluster: engine.url, stack, files, isBrief: true }, findings);
  // The first line of the refusal only counts the findings.
  const plan = [
    ...lines.map((line) => withoutSocket(engine, line)),
    ...(refusal?.split('\n').slice(1) ?? []),
  ];
  throw new Stop({ kind: 'waiting', questions, plan });
}

/** A pipeline often pushes an image some time after the commit that names it. */
async function requireImages(engine: Engine, change: StackChange): Promise<void> {
  const { before, after } = change.planInput.transition;
  const lookups = new ImageLookups(engine);
  for (const { name, image } of after) {
    if (image.includes('@') || before.some((one) => one.name === name && one.image === image))
      continue;
    if ('name' in (await lookups.current(image, 'nodes'))) continue;
    const found = await lookups.resolve(image);
    if ('problem' in found)
      throw new Stop({
        kind: 'retry',
        message: `cannot find the image ${image} of ${name}: ${found.problem}`,
      });
  }
}

function outcomeOf(engine: Engine, error: unknown): ClientOutcome {
  if (error instanceof Stop) return error.outcome;
  const message = withoutSocket(engine, messageOf(error));
  return { kind: isTemporary(error) ? 'retry' : 'failed', message };
}

function isTemporary(error: unknown): boolean {
  return (
    error instanceof OutageError ||
    (error instanceof EngineError && error.isOutage) ||
    isOutsideError('registry-unavailable', messageOf(error))
  );
}

/** Removes the address of the container's socket, which means nothing to a user. */
function withoutSocket({ url }: Engine, text: string): string {
  return text.replaceAll(` on cluster ${url}`, '');
}
