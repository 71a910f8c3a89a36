import type { RawImageConfig } from '../image/raw-config.ts';

/** Where files come from. */
export type FilesFrom =
  | Readonly<{ kind: 'scratch' }>
  /** As that step of the plan left them. */
  | Readonly<{ kind: 'step'; step: number }>
  /** By the name that the Dockerfile gives it. */
  | Readonly<{ kind: 'image'; reference: string; platform: string }>
  /** A named context, or the main one: ''. */
  | Readonly<{ kind: 'context'; name: string }>;

export type RunMount =
  | Readonly<{
      kind: 'bind';
      from: FilesFrom;
      /** Relative to the root of `from`, `.` for all of it; so for caches. */
      source: string;
      target: string;
      /** What is written is thrown away. */
      isWritable: boolean;
    }>
  | Readonly<{
      kind: 'cache';
      id: string;
      target: string;
      sharing: 'shared' | 'private' | 'locked';
      isReadOnly: boolean;
      /** What it begins with. */
      from?: FilesFrom;
      source: string;
      mode: number;
      uid: number;
      gid: number;
    }>
  | Readonly<{ kind: 'tmpfs'; target: string; sizeBytes?: number }>
  | Readonly<{
      kind: 'secret';
      id: string;
      /** File in the container; undefined when it only becomes a variable. */
      target?: string;
      env?: string;
      isRequired: boolean;
      mode: number;
      uid: number;
      gid: number;
    }>
  | Readonly<{
      kind: 'ssh';
      id: string;
      target: string;
      isRequired: boolean;
      mode: number;
      uid: number;
      gid: number;
    }>;

export type RunStep = Readonly<{
  kind: 'run';
  /** The whole command, with its shell. */
  args: readonly string[];
  /** `KEY=VALUE`: the image's and the declared arguments. */
  env: readonly string[];
  /** Proxy settings and the like: they reach the command and never count for the cache. */
  uncountedEnv: readonly string[];
  workingDir: string;
  user: string;
  /** '' for the build's own; else `none`, `host` or `default`. */
  network: string;
  isPrivileged: boolean;
  mounts: readonly RunMount[];
  /** Files to be put in place for the time of the command, such as the script of a heredoc with `#!`. */
  scripts: readonly Readonly<{ path: string; content: string }>[];
}>;

/** What one COPY or ADD brings. */
export type CopySource =
  | Readonly<{
      kind: 'files';
      from: FilesFrom;
      /** Relative to the root of `from`, `.` for all of it; `*`, `?` and `[..]` as in Go's filepath.Match. */
      pattern: string;
      unpack: boolean;
      /** With `keepParents`: this folder and those above it are not kept (`a/./b/c`). */
      parentsBelow?: string;
    }>
  /** `name` is that of a file: it has no slash and is not `..`. */
  | Readonly<{ kind: 'text'; name: string; content: string }>
  | Readonly<{ kind: 'url'; url: string; checksum: string; unpack: boolean }>
  | Readonly<{ kind: 'git'; url: string; keepGitDir: boolean; checksum: string }>;

export type CopyStep = Readonly<{
  kind: 'copy';
  sources: readonly CopySource[];
  /** Absolute; ends in `/` where it is a folder for sure. */
  target: string;
  /** `--chown` as written, '' for none: names are looked up in the target's files. */
  owner: string;
  /** `--chmod`: octal or symbolic as written, '' for none. */
  mode: string;
  /** Independent of the files below (`--link`). */
  isLinked: boolean;
  keepParents: boolean;
  exclude: readonly string[];
}>;

/** WORKDIR: makes a folder where there is none. */
export type FolderStep = Readonly<{ kind: 'folder'; path: string; user: string }>;

export type Step = Readonly<{
  /** What it starts from. */
  base: FilesFrom;
  work: RunStep | CopyStep | FolderStep;
  /** Name of its stage, or its number. */
  stage: string;
  /** `[build 2/5] RUN make`. */
  title: string;
  firstLine: number;
  lastLine: number;
  ignoresCache: boolean;
}>;

/** An instruction as the history of the image has it, in order. */
export type HistoryStep = Readonly<{
  createdBy: string;
  /** The step that made its layer; undefined for those that only changed the configuration. */
  step: number | undefined;
  /** The instruction as written, for `Step 2/5 : ...`. */
  text: string;
  comment: string;
}>;

/** An instruction of any stage of the plan, FROM included, for `Step 2/5 : ...`. */
export type PlannedInstruction = Readonly<{
  text: string;
  /** The step that carries it out; undefined for those that only change the configuration. */
  step: number | undefined;
}>;

/** An image whose files the plan uses. */
export type PlannedImage = Readonly<{
  reference: string;
  platform: string;
  /** `[build 1/5] FROM alpine`. */
  title: string;
  firstLine: number;
  lastLine: number;
}>;

/** All that a build has to do: steps in an order in which each comes after what it needs. Those nobody needs are left out. */
export type Plan = Readonly<{
  steps: readonly Step[];
  /** Each once. */
  images?: readonly PlannedImage[];
  /** In the order of the steps. */
  instructions?: readonly PlannedInstruction[];
  result: Readonly<{
    files: FilesFrom;
    /** The image that the target's stages began with; undefined for scratch. */
    base: Readonly<{ reference: string; platform: string }> | undefined;
    /** The named context, a finished build, that they began with instead. */
    baseContext?: string;
    config: RawImageConfig;
    author: string;
    history: readonly HistoryStep[];
    platform: string;
    /** `SOURCE_DATE_EPOCH`: when the image and its history say they were made. */
    createdMs?: number;
  }>;
  args?: readonly DeclaredArg[];
  warnings: readonly Warning[];
}>;

/** An ARG with the value that it has in this build. */
export type DeclaredArg = Readonly<{
  name: string;
  value: string;
  description: string;
  firstLine: number;
  lastLine: number;
}>;

export type Warning = Readonly<{
  /** `JSONArgsRecommended: JSON arguments recommended for CMD ... (line 3)`. */
  message: string;
  line?: number;
  /** The parts of the message, where a rule of style was broken. */
  rule?: Readonly<{ name: string; text: string }>;
}>;
