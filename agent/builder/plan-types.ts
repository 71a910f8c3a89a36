import type { RawImageConfig } from '../image/raw-config.ts';

/** Where files come from. */
export type FilesFrom =
  | Readonly<{ kind: 'scratch' }>
  /** The result of a step of the plan. */
  | Readonly<{ kind: 'step'; step: number }>
  /** An image, with its reference as written in the Dockerfile. */
  | Readonly<{ kind: 'image'; reference: string; platform: string }>
  /** A named context, or the main context if the name is ''. */
  | Readonly<{ kind: 'context'; name: string }>;

export type RunMount =
  | Readonly<{
      kind: 'bind';
      from: FilesFrom;
      /** Path relative to the root of `from`, or `.` for the root. Cache mounts use the same format. */
      source: string;
      target: string;
      /** Whether the command can write to the mount. Writes are discarded afterwards. */
      isWritable: boolean;
    }>
  | Readonly<{
      kind: 'cache';
      id: string;
      target: string;
      sharing: 'shared' | 'private' | 'locked';
      isReadOnly: boolean;
      /** The initial content of the cache directory. */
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
      /** Path in the container. Undefined if the secret is only exposed as an environment variable. */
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
  /** The full command line, including the shell. */
  args: readonly string[];
  /** The image's environment and the declared build arguments, as `KEY=VALUE`. */
  env: readonly string[];
  /** Variables such as proxy settings that are passed to the command but excluded from the cache key. */
  uncountedEnv: readonly string[];
  workingDir: string;
  user: string;
  /** `none`, `host` or `default`, or '' for the network of the build. */
  network: string;
  isPrivileged: boolean;
  mounts: readonly RunMount[];
  /** Files that are mounted while the command runs, such as a heredoc script with a shebang. */
  scripts: readonly Readonly<{ path: string; content: string }>[];
}>;

/** One source of a COPY or ADD instruction. */
export type CopySource =
  | Readonly<{
      kind: 'files';
      from: FilesFrom;
      /**
       * Path relative to the root of `from`, or `.` for the root. Supports `*`, `?` and `[..]` like Go's
       * filepath.Match.
       */
      pattern: string;
      unpack: boolean;
      /** With `keepParents`, the leading directories to strip. For `a/./b/c`, this is `a`. */
      parentsBelow?: string;
    }>
  /** A heredoc. `name` is a file name that contains no slash and is not `..`. */
  | Readonly<{ kind: 'text'; name: string; content: string }>
  | Readonly<{ kind: 'url'; url: string; checksum: string; unpack: boolean }>
  | Readonly<{ kind: 'git'; url: string; keepGitDir: boolean; checksum: string }>;

export type CopyStep = Readonly<{
  kind: 'copy';
  sources: readonly CopySource[];
  /** Absolute path. It ends in `/` if it is known to be a directory. */
  target: string;
  /** The `--chown` value as written, or ''. Names are resolved in the destination file system. */
  owner: string;
  /** The octal or symbolic `--chmod` value as written, or ''. */
  mode: string;
  /** Whether the layer is independent of the layers below it (`--link`). */
  isLinked: boolean;
  keepParents: boolean;
  exclude: readonly string[];
}>;

/** Creates the directory of a WORKDIR instruction if it does not exist. */
export type MkdirStep = Readonly<{ kind: 'folder'; path: string; user: string }>;

export type Step = Readonly<{
  /** The files that the step starts from. */
  base: FilesFrom;
  work: RunStep | CopyStep | MkdirStep;
  /** Name of the step's stage, or its index if it has no name. */
  stage: string;
  /** Progress title, such as `[build 2/5] RUN make`. */
  title: string;
  firstLine: number;
  lastLine: number;
  ignoresCache: boolean;
}>;

/** One entry of the image history. */
export type HistoryStep = Readonly<{
  createdBy: string;
  /** The step that created the entry's layer. Undefined if the instruction only changed the configuration. */
  step: number | undefined;
  /** The instruction as written, for the classic builder's `Step 2/5 : ...` output. */
  text: string;
  comment: string;
}>;

/** An instruction of any stage of the plan, including FROM, for the classic builder's `Step 2/5 : ...` output. */
export type PlannedInstruction = Readonly<{
  text: string;
  /** The step that executes the instruction. Undefined if it only changes the configuration. */
  step: number | undefined;
}>;

/** An image whose files the plan uses. */
export type PlannedImage = Readonly<{
  reference: string;
  platform: string;
  /** Progress title, such as `[build 1/5] FROM alpine`. */
  title: string;
  firstLine: number;
  lastLine: number;
}>;

/** The work of a build. Each step comes after its dependencies, and steps that the target does not need are omitted. */
export type Plan = Readonly<{
  steps: readonly Step[];
  /** The images that the plan uses, without duplicates. */
  images?: readonly PlannedImage[];
  /** The instructions in step order. */
  instructions?: readonly PlannedInstruction[];
  result: Readonly<{
    files: FilesFrom;
    /** The base image of the target. Undefined for scratch. */
    base: Readonly<{ reference: string; platform: string }> | undefined;
    /** Set instead of `base` if the target is based on a named context that is a finished build. */
    baseContext?: string;
    config: RawImageConfig;
    author: string;
    history: readonly HistoryStep[];
    platform: string;
    /** Creation time for the image and its history entries, from `SOURCE_DATE_EPOCH`. */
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
  /** The full message, such as `JSONArgsRecommended: JSON arguments recommended for CMD ... (line 3)`. */
  message: string;
  line?: number;
  /** The rule name and description, if the warning comes from a lint rule. */
  rule?: Readonly<{ name: string; text: string }>;
}>;
