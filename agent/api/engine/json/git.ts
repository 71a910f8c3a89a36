import type {
  CommitState,
  GitCommitJson,
  GitSourceJson,
} from '../../../../shared/docker/api/git.ts';
import {
  type GitApproval,
  type GitCommit,
  GitSettings,
  type GitSource,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import type { AccessFailureKind } from '../../../../shared/git/protocol.ts';
import { exact, flag, text, texts, uint64 } from '../../../../shared/json/codec.ts';
import { rfc3339 } from './meta.ts';

/** The body of `POST /stacks/{name}/git`. */
export const followBody = exact<GitSettings & { token: string }>({
  url: ['URL', text],
  branch: ['Branch', text],
  path: ['Path', text],
  composeFiles: ['ComposeFiles', texts],
  envFiles: ['EnvFiles', texts],
  profiles: ['Profiles', texts],
  environment: ['Environment', text],
  mayUseHosts: ['UseHosts', flag],
  timeoutMs: ['TimeoutMs', uint64],
  hostKey: ['HostKey', text],
  token: ['Token', text],
});

/** The body of `POST /stacks/{name}/git/approve`. */
export const approvalBody = exact<GitApproval & { commit: string }>({
  commit: ['Commit', text],
  questions: ['Questions', texts],
  keepData: ['KeepData', flag],
  allowDestructive: ['AllowDestructive', flag],
  allowDowntime: ['AllowDowntime', flag],
  allowSharedVolumes: ['AllowSharedVolumes', flag],
  keepFiles: ['KeepFiles', texts],
  overwriteFiles: ['OverwriteFiles', texts],
});

/** The body of `POST /git/host-key`. */
export const hostKeyBody = exact<{ url: string }>({ url: ['URL', text] });

export function gitSourceJson(source: GitSource): GitSourceJson {
  const { settings = GitSettings.create(), credential, accessFailure: failure, commit } = source;
  return {
    Stack: source.id,
    Settings: {
      URL: settings.url,
      Branch: settings.branch,
      Path: settings.path,
      ComposeFiles: settings.composeFiles,
      EnvFiles: settings.envFiles,
      Profiles: settings.profiles,
      Environment: settings.environment,
      UseHosts: settings.mayUseHosts,
      TimeoutMs: settings.timeoutMs,
      HostKey: settings.hostKey,
    },
    ...(settings.hostKey && credential?.publicKey && { PublicKey: credential.publicKey }),
    ...(source.paused && { Paused: source.paused }),
    Syncing: source.syncsRequested > source.syncsDone,
    ...(failure && {
      AccessFailure: {
        Kind: failure.kind as AccessFailureKind,
        Message: failure.message,
        Since: rfc3339(failure.sinceMs),
      },
    }),
    ...(source.head && { Head: source.head }),
    ...(commit && { Commit: commitJson(commit) }),
    ...(source.deployedCommit && { DeployedCommit: source.deployedCommit }),
    ...(Object.keys(source.images).length > 0 && { Images: source.images }),
  };
}

export function commitJson(commit: GitCommit): GitCommitJson {
  return {
    Hash: commit.hash,
    Subject: commit.subject,
    State: commit.state as CommitState,
    Message: commit.message,
    Since: rfc3339(commit.sinceMs),
    ...(commit.release > 0 && { Release: commit.release }),
    Questions: commit.questions.map((one) => ({
      Key: one.key,
      Text: one.text,
      Destructive: one.isDestructive,
    })),
    Plan: commit.plan,
    Log: commit.log,
  };
}
