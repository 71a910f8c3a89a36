// Runs one attempt to deploy a commit. Git downloads it in one container, and the client deploys it in another one.

import { chmod, chown, mkdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Clock } from '../../../../shared/clock.ts';
import { formatCompactDuration } from '../../../../shared/docker/duration.ts';
import { messageOf } from '../../../../shared/errors.ts';
import { GitCommit, GitSettings, type GitSource } from '../../../../shared/gen/shoal/v1/objects.ts';
import { gitCaller } from '../../../../shared/git/caller.ts';
import {
  type AttemptEvent,
  type ClientOutcome,
  type ClientResult,
  checkoutPath,
  type DeployJob,
  type DeployResult,
  GIT_DEPLOY_COMMAND,
} from '../../../../shared/git/protocol.ts';
import { shortCommit } from '../../../../shared/git/text.ts';
import type { Log } from '../../../../shared/log.ts';
import type { ProxySettings } from '../../../../shared/model/network/http-proxy.ts';
import { DEFAULT_RELEASE_TIMEOUT_MS } from '../../../../shared/project/steps/release-limits.ts';
import type { Dispatch } from '../../engine/dispatch.ts';
import { EngineServer } from '../../engine/io/server.ts';
import { type RunSandboxed, SANDBOX_USER } from '../types.ts';
import { Checkout, LimitError } from './checkout.ts';
import { CLIENT_COMMAND, type Sandbox } from './sandbox.ts';

export type AttemptDeps = Readonly<{
  sandbox: Sandbox;
  /** The Engine API of this host. */
  api: Dispatch;
  proxies: ProxySettings;
  clock: Clock;
  log: Log;
}>;

type Attempt = Readonly<{
  source: GitSource;
  checkout: Checkout;
  /** A directory in memory. */
  memory: string;
  emit(event: AttemptEvent): Promise<unknown>;
  onRelease(): void;
  signal: AbortSignal;
}>;

const [SOCKET, JOB, RESULT] = ['/run/git/shoal.sock', '/run/git/job.json', '/run/git/result.json'];

/** Returns the result of an attempt, and never throws. Nothing of the attempt remains on the host afterwards. */
export async function runAttempt(
  deps: AttemptDeps,
  source: GitSource,
  emit: Attempt['emit'],
  cancel: AbortSignal,
): Promise<DeployResult> {
  const timeoutMs = source.settings?.timeoutMs || DEFAULT_RELEASE_TIMEOUT_MS;
  const late = new AbortController();
  const timer = deps.clock.after(timeoutMs, () => {
    const limit = formatCompactDuration(timeoutMs * 1e6);
    const remedy = `to allow more time, run "shoal git follow --stack ${source.id} --timeout DURATION"`;
    late.abort(
      new LimitError(`the download, the builds and the checks took more than ${limit}: ${remedy}`),
    );
  });
  try {
    const { disk, memory, remove } = await deps.sandbox.workspace();
    try {
      const directory = join(disk, 'checkout');
      await mkdir(directory);
      await chown(directory, SANDBOX_USER, SANDBOX_USER);
      const run: RunSandboxed = (...job) => deps.sandbox.run(...job);
      const checkout = new Checkout({ ...deps, run }, source, directory);
      const signal = AbortSignal.any([cancel, late.signal]);
      // A release has its own timeouts.
      const attempt = { source, checkout, memory, emit, signal, onRelease: () => timer.cancel() };
      return await downloadAndDeploy(deps, attempt);
    } finally {
      await remove();
    }
  } catch (error) {
    return {
      outcome: {
        kind: error instanceof LimitError ? 'failed' : 'retry',
        message: messageOf(error),
      },
    };
  } finally {
    timer.cancel();
  }
}

/** Only the client can tell which submodules the project reads, so it runs again until none of them is missing. */
async function downloadAndDeploy(deps: AttemptDeps, attempt: Attempt): Promise<DeployResult> {
  const { source, checkout, emit, signal } = attempt;
  await emit({ lines: [`Downloading commit ${shortCommit(source.commit?.hash ?? '')}`] });
  const downloaded = await checkout.download(signal);
  if (downloaded.kind !== 'ready') return { outcome: downloaded };
  await emit({ subject: downloaded.subject });
  for (;;) {
    const { outcome, ...built } = await deploy(deps, attempt, downloaded.subject);
    if (outcome.kind !== 'incomplete') return { outcome, ...built };
    for (const path of outcome.submodules) {
      await emit({ lines: [`Downloading submodule ${path}`] });
      const failure = await checkout.addSubmodule(path, signal);
      if (failure !== undefined) return { outcome: failure };
    }
  }
}

async function deploy(
  { sandbox, api, log }: AttemptDeps,
  { source, checkout, memory, emit, onRelease, signal }: Attempt,
  subject: string,
): Promise<ClientResult & Readonly<{ outcome: ClientOutcome }>> {
  const { id: stack, settings = GitSettings.create(), commit = GitCommit.create() } = source;
  const job: DeployJob = {
    ...{ stack, settings, subject, hash: commit.hash, approval: commit.approval },
    isFirst: !source.hasDeployed,
    retries: commit.retries,
    images: source.images,
    submodules: checkout.submodules,
  };
  const caller = gitCaller(source);
  const [socketPath, resultPath] = [join(memory, 'sock'), join(memory, 'result')];
  const readResult = async () =>
    JSON.parse((await readFile(resultPath, 'utf8')) || '{}') as ClientResult;
  const asOperator: Dispatch = async (request) => {
    if (request.method === 'POST' && request.target.endsWith(`/stacks/${stack}/releases`)) {
      onRelease();
      // The release can outlive this attempt, so the leader receives its images now.
      const { images } = await readResult();
      await emit({ ...(images && { images }) });
    }
    return api({ ...request, caller });
  };
  const server = new EngineServer(asOperator, { socketPath, log });
  try {
    await server.listen();
    await writeFile(resultPath, '');
    for (const path of [socketPath, resultPath]) {
      await chown(path, SANDBOX_USER, SANDBOX_USER);
      await chmod(path, 0o600);
    }
    const root = checkoutPath(stack);
    const { exitCode, isOutOfMemory } = await sandbox.run(
      {
        kind: 'client',
        argv: [...CLIENT_COMMAND, GIT_DEPLOY_COMMAND, JOB, RESULT],
        env: [`DOCKER_HOST=unix://${SOCKET}`],
        workingDirectory: root,
        mounts: {
          [root]: { source: checkout.directory },
          [SOCKET]: { source: socketPath },
          [RESULT]: { source: resultPath, isWritable: true },
        },
        files: { [JOB]: JSON.stringify(job) },
        onLines: (lines) => emit({ lines }),
      },
      signal,
    );
    const { outcome, images = {} } = await readResult();
    if (outcome !== undefined) return { outcome, images };
    const ending = isOutOfMemory ? 'has run out of memory' : `has exited with code ${exitCode}`;
    return { outcome: { kind: 'failed', message: `the deployment ${ending}` } };
  } finally {
    await server.close();
  }
}
