import type { Caller } from '../../../shared/access/caller.ts';
import { type AccessObject, can } from '../../../shared/access/can.ts';
import { ShoalError } from '../../../shared/errors.ts';
import type {
  ApproveCommit,
  ChangeGitSourceRequest,
  ChangeGitSourceResponse,
  FollowGit,
  ListGitSourcesRequest,
  ListGitSourcesResponse,
} from '../../../shared/gen/shoal/v1/git.ts';
import {
  GitApproval,
  GitCredential,
  GitSettings,
  GitSource,
} from '../../../shared/gen/shoal/v1/objects.ts';
import type { StoreAction } from '../../../shared/gen/shoal/v1/store.ts';
import { attemptOf } from '../../../shared/git/caller.ts';
import { shortCommit } from '../../../shared/git/text.ts';
import { STACK_LABEL } from '../../../shared/labels/names.ts';
import { sameValue } from '../../../shared/model/equal.ts';
import type { AuditTrail } from '../../api/audit/audit-log.ts';
import type { Control } from '../../api/control/control.ts';
import type { ControlDeps } from '../../api/control/deps.ts';
import { checkPermission, nameless } from '../../api/control/permissions/method-permissions.ts';
import { invalid, precondition } from '../../model/errors.ts';
import { logsOf } from '../../model/services/git-logs.ts';
import {
  pausedSource,
  sourceActions,
  unfollowActions,
  withoutAttempt,
} from '../../model/services/git-sources.ts';
import { createAction } from '../../store/tables.ts';
import type { ReadView } from '../../store/types.ts';
import { credentialFor } from './credential.ts';
import { obstacleOf } from './observe.ts';
import { checkSettings } from './settings.ts';
import { requeued, withCommit } from './step.ts';

type Deps = Pick<ControlDeps, 'store' | 'consensus'> &
  Readonly<{ control: Pick<Control, 'exclusively'>; audit: AuditTrail }>;

const ACTIONS = ['sync', 'pause', 'resume', 'unfollow'] as const;
const MAX_APPROVAL_BYTES = 32 << 10;

/** Implements the calls on followed branches for one caller. The calls only change records, and `runner.ts` acts on them. */
export class GitSources {
  readonly #deps: Deps;
  readonly #caller: Caller;

  constructor(deps: Deps, caller: Caller) {
    this.#deps = deps;
    this.#caller = caller;
  }

  async list(
    { stack, commit: wanted }: ListGitSourcesRequest,
    signal?: AbortSignal,
  ): Promise<ListGitSourcesResponse> {
    const { store, consensus } = this.#deps;
    await consensus.readBarrier(signal);
    const withOutput = stack !== '' && can(this.#caller, 'change', subject(stack));
    const sources = [...store.sorted('gitSource')]
      .filter(({ id }) => (stack === '' || id === stack) && can(this.#caller, 'read', subject(id)))
      .map((one) => shown(one, can(this.#caller, 'change', subject(one.id)), stack !== ''));
    const isLogShown = (hash: string) => withOutput && wanted !== '' && hash.startsWith(wanted);
    const [source] = sources;
    const earlier = (source ? logsOf(store, stack) : [])
      .flatMap(({ commit }) => (commit && commit.hash !== source?.commit?.hash ? commit : []))
      .map((commit) => (isLogShown(commit.hash) ? commit : { ...commit, log: [] }));
    return { sources, earlier };
  }

  async change(
    request: ChangeGitSourceRequest,
    signal?: AbortSignal,
  ): Promise<ChangeGitSourceResponse> {
    const { store, consensus, control, audit } = this.#deps;
    const { stack, change } = request;
    const action =
      change?.$case === 'action' ? ACTIONS.find((one) => one === change.value) : change?.$case;
    if (action === undefined) throw invalid('the request has no known action');
    await consensus.readBarrier(signal);
    const write = async ({ writer, clock }: ControlDeps) => {
      await writer.write(actionsOf(store, this.#caller, request, clock.now()));
      const source = store.get('gitSource', stack);
      return { source: source && shown(source, true, true) };
    };
    const command = change?.$case === 'approve' ? { command: change.value.commit } : {};
    return audit.follow(
      this.#caller,
      () => ({ action: `git-${action}`, kind: 'stack', name: stack, id: '', ...command }),
      () => control.exclusively(write, signal),
    );
  }
}

function actionsOf(
  view: ReadView,
  caller: Caller,
  { stack, change }: ChangeGitSourceRequest,
  nowMs: number,
): StoreAction[] {
  if (attemptOf(caller) !== undefined)
    throw new ShoalError('permission-denied', 'a deployment from Git cannot control itself');
  checkPermission(caller, 'change', subject(stack));
  const source = view.get('gitSource', stack);
  if (change?.$case === 'follow') {
    checkPermission(caller, 'change', nameless('cluster'));
    const changed = followed(view, stack, change.value, nowMs);
    checkObstacle(view, stack);
    // A new setting must not undo the rollback or the manual deployment that has caused a pause.
    const next = changed.paused === '' ? resumed(view, changed, nowMs) : changed;
    return source ? sourceActions(next) : [createAction('gitSource', next)];
  }
  if (source === undefined)
    throw new ShoalError(
      'not-found',
      `stack ${stack} follows no Git branch: see "shoal git follow --help"`,
    );
  if (change?.value === 'unfollow') return unfollowActions(view, stack);
  if (change?.value === 'resume') return sourceActions(resumed(view, source, nowMs));
  if (change?.value === 'pause')
    return sourceActions(pausedSource(source, source.paused || `${caller.name} has paused it`));
  if (source.paused !== '')
    throw precondition(
      `deployment from Git is paused, because ${source.paused}: run "shoal git resume --stack ${stack}"`,
    );
  if (change?.$case !== 'approve')
    return sourceActions({ ...source, syncsRequested: source.syncsRequested + 1 });
  // The approval would otherwise let the caller copy or hide data on the hosts.
  if (source.settings?.mayUseHosts) checkPermission(caller, 'use', nameless('host'));
  return sourceActions(approved(source, change.value, nowMs));
}

function followed(
  view: ReadView,
  stack: string,
  { settings = GitSettings.create(), credential: given = GitCredential.create() }: FollowGit,
  nowMs: number,
): GitSource {
  checkSettings(stack, settings, given);
  const source = view.get('gitSource', stack) ?? GitSource.fromPartial({ id: stack });
  const { url, branch } = source.settings ?? GitSettings.create();
  const credential = credentialFor(source, settings.url, given, [...view.sorted('gitSource')]);
  const next = { ...source, settings, credential };
  if (sameValue(settings, source.settings)) return next;
  // Neither an approval nor the result of a commit applies to other settings.
  const commit = source.commit && { ...requeued(source.commit, nowMs), approval: undefined };
  const isSameBranch = url === settings.url && branch === settings.branch;
  return isSameBranch
    ? withCommit(next, commit)
    : { ...withCommit(next, undefined), head: '', accessFailure: undefined };
}

function checkObstacle(view: ReadView, stack: string): void {
  const obstacle = obstacleOf(view, stack);
  if (obstacle !== undefined)
    throw precondition(`cannot deploy stack ${stack} from Git: ${obstacle}`);
}

/** Requests a poll. The commit of an earlier poll is forgotten, because the branch can have moved during a pause. */
function resumed(view: ReadView, source: GitSource, nowMs: number): GitSource {
  checkObstacle(view, source.id);
  const next = { ...source, paused: '', syncsRequested: source.syncsRequested + 1 };
  if (source.paused === '') return next;
  const { commit } = withoutAttempt(source);
  const isCurrent = commit?.state === 'deploying' || commit?.hash === source.deployedCommit;
  return { ...next, head: '', commit: isCurrent ? commit : commit && requeued(commit, nowMs) };
}

function approved(
  source: GitSource,
  { commit: hash, approval: given = GitApproval.create() }: ApproveCommit,
  nowMs: number,
): GitSource {
  const { commit, id: stack } = source;
  const status = `see "shoal git status --stack ${stack}"`;
  if (!/^[0-9a-f]{7,64}$/.test(hash))
    throw invalid(`invalid commit ${JSON.stringify(hash)}: expected at least 7 digits of its hash`);
  if (GitApproval.encode(given).finish().length > MAX_APPROVAL_BYTES)
    throw invalid('the approval is too large');
  if (commit === undefined || !commit.hash.startsWith(hash))
    throw precondition(
      `commit ${shortCommit(hash)} is not the newest commit of the branch: ${status}`,
    );
  if (commit.state !== 'waiting' && commit.state !== 'failed')
    throw precondition(`commit ${shortCommit(hash)} does not wait for approval: ${status}`);
  const approval = withEarlierFlags(given, commit.approval);
  const keys = commit.questions.map(({ key }) => key);
  if (!keys.every((key) => approval.questions.includes(key)))
    throw precondition(`the plan of commit ${shortCommit(hash)} has changed: review it again`);
  if (
    commit.questions.some((one) => one.isDestructive) &&
    !approval.keepData &&
    !approval.allowDestructive
  )
    throw precondition('the plan has a destructive change: add --keep-data or --allow-destructive');
  // With `keepData`, a destructive finding that remains is one whose data cannot be copied, so it must be asked again.
  const covered = commit.questions.filter((one) => !one.isDestructive || approval.allowDestructive);
  const questions = [
    ...new Set([...(commit.approval?.questions ?? []), ...covered.map(({ key }) => key)]),
  ];
  return {
    ...source,
    commit: { ...requeued(commit, nowMs), approval: { ...approval, questions } },
  };
}

/** A commit can wait twice, and its second plan presumes the flags of the first approval. */
function withEarlierFlags(given: GitApproval, earlier = given): GitApproval {
  const data = given.keepData || given.allowDestructive ? given : earlier;
  const files = given.keepFiles.length + given.overwriteFiles.length > 0 ? given : earlier;
  return {
    questions: given.questions,
    keepData: data.keepData,
    allowDestructive: data.allowDestructive,
    allowDowntime: given.allowDowntime || earlier.allowDowntime,
    allowSharedVolumes: given.allowSharedVolumes || earlier.allowSharedVolumes,
    keepFiles: files.keepFiles,
    overwriteFiles: files.overwriteFiles,
  };
}

function subject(stack: string): AccessObject {
  return { kind: 'service', name: `${stack}_`, labels: { [STACK_LABEL]: stack } };
}

/** Removes the secrets. A build can print anything, so only those who could run it themselves receive its output. */
function shown(source: GitSource, canChange: boolean, isDetailed: boolean): GitSource {
  const { credential, commit } = source;
  const withOutput = canChange && isDetailed;
  return {
    ...source,
    images: canChange ? source.images : {},
    credential: GitCredential.fromPartial({ publicKey: credential?.publicKey ?? '' }),
    commit: commit && { ...commit, attempt: '', ...(!withOutput && { log: [], plan: [] }) },
  };
}
