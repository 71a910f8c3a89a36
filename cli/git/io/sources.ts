// Reads, changes and watches the branch that a stack follows.

import type { GitCommitJson, GitSourceJson } from '../../../shared/docker/api/git.ts';
import { commitName, isSettled, shortCommit, sourceSummary } from '../../../shared/git/text.ts';
import { stackPath } from '../../../shared/project/steps/release.ts';
import type { Engine } from '../../engine/io/engine.ts';
import { follow } from '../../follow/io/follow.ts';
import { repeat } from '../../follow/io/repeat.ts';
import { printLine, printNote } from '../../output/io/output.ts';
import { asText, commitLines, newLines } from '../text.ts';

export const gitPath = (stack: string): string => `${stackPath(stack)}/git`;

export function listSources(engine: Engine): Promise<GitSourceJson[]> {
  return engine.get<GitSourceJson[]>('/git');
}

export function readSource(engine: Engine, stack: string): Promise<GitSourceJson> {
  return engine.get<GitSourceJson>(gitPath(stack));
}

/** Returns the branch of a stack, and the recent commit whose hash starts with `start`, with its log. */
export async function readCommit(
  engine: Engine,
  stack: string,
  start: string,
): Promise<Readonly<{ source: GitSourceJson; commit: GitCommitJson }>> {
  const source = await engine.get<GitSourceJson>(`${gitPath(stack)}?commit=${start}`);
  const [commit, other] = [source.Commit ?? [], source.Earlier ?? []]
    .flat()
    .filter(({ Hash }) => Hash.startsWith(start));
  if (other !== undefined) throw new Error(`several commits start with ${start}: add more digits`);
  if (commit !== undefined) return { source, commit };
  throw new Error(
    `commit ${start} has no log: "shoal git status --stack ${stack}" lists the commits that have one`,
  );
}

/** Sends a request that does no harm if a lost response causes it to be sent again. */
export function postGit<T = GitSourceJson>(engine: Engine, path: string, body = {}): Promise<T> {
  const send = () => engine.post<T>(path, body);
  return repeat(send, { signal: engine.signal });
}

export function changeSource(
  engine: Engine,
  stack: string,
  action: 'sync' | 'pause' | 'resume',
): Promise<GitSourceJson> {
  return postGit(engine, `${gitPath(stack)}/${action}`);
}

/** Approves the commit of `before`. A commit whose state has changed since a lost response is not approved again. */
export function approveCommit(
  engine: Engine,
  before: GitSourceJson,
  approval: object,
): Promise<GitSourceJson> {
  const send = async (isRetry: boolean) => {
    const current = isRetry ? await readSource(engine, before.Stack) : before;
    const [earlier, now] = [before.Commit, current.Commit];
    if (now?.Hash === earlier?.Hash && now?.Since !== earlier?.Since) return current;
    return engine.post<GitSourceJson>(`${gitPath(before.Stack)}/approve`, approval);
  };
  return repeat(send, { signal: engine.signal });
}

/** Passes the new lines of the log to `print` until the cluster has nothing more to do, and returns the state then. */
export function watchSource(
  engine: Engine,
  first: GitSourceJson,
  print: (text: string) => void = printNote,
): Promise<GitSourceJson> {
  const { Stack } = first;
  let printed = first.Commit?.Log ?? [];
  const operation = {
    subject: `the deployment of stack ${Stack}`,
    check: `shoal git status --stack ${Stack}`,
  };
  return follow({ ...operation, signal: engine.signal }, async (show) => {
    const source = await readSource(engine, Stack);
    const { Commit, Syncing, AccessFailure } = source;
    const lines = newLines(printed, Commit?.Log ?? []);
    if (lines.length > 0) print(asText(lines));
    printed = Commit?.Log ?? [];
    show(Syncing ? 'reading the branch' : sourceSummary(source));
    // The message of a commit that is being deployed means that its release is paused.
    const isStalled = Commit?.State === 'deploying' && Boolean(Commit.Release && Commit.Message);
    const isStuck = !Syncing && (AccessFailure !== undefined || isStalled);
    return isSettled(source) || isStuck ? source : undefined;
  });
}

/** Prints the result of `watchSource`. Throws unless the newest commit is deployed. */
export function reportSource({ Stack, Paused, AccessFailure, Commit }: GitSourceJson): void {
  if (Paused !== undefined) throw new Error(`deployment from Git is paused, because ${Paused}`);
  if (AccessFailure !== undefined || Commit === undefined)
    throw new Error(`cannot read the branch: ${AccessFailure?.Message}\nThe cluster keeps trying.`);
  if (Commit.State === 'deployed') {
    printLine(asText([`Stack ${Stack} runs commit ${commitName(Commit)}`]).trimEnd());
    return;
  }
  printNote(asText(commitLines(Stack, Commit)));
  const state = { waiting: 'waits for approval', failed: 'has failed' }[String(Commit.State)];
  throw new Error(`commit ${shortCommit(Commit.Hash)} ${state ?? 'is not deployed yet'}`);
}
