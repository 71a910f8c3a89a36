import type { Heredoc } from './heredocs.ts';
import type { Lines } from './source.ts';

/** The command of RUN, CMD, ENTRYPOINT or HEALTHCHECK, in exec form (`words`) or shell form. */
export type Command =
  | Readonly<{ kind: 'words'; words: readonly string[] }>
  | Readonly<{ kind: 'shell'; text: string }>;

export type Pair = Readonly<{ name: string; value: string }>;

type Pairs = Readonly<{
  pairs: readonly Pair[];
  /** Whether the instruction uses the legacy form `ENV NAME value`. */
  isOldForm: boolean;
}>;

/** The flags of COPY and ADD, before variable expansion. */
export type CopyFlags = Readonly<{
  owner: string;
  mode: string;
  isLinked: boolean;
  exclude: readonly string[];
}>;

/** Health check durations in nanoseconds, and the retry count. Undefined fields use Docker's defaults. */
export type HealthTimes = Readonly<{
  Interval?: number;
  Timeout?: number;
  StartPeriod?: number;
  StartInterval?: number;
  Retries?: number;
}>;

export type InstructionBody =
  | Readonly<{ kind: 'from'; image: string; platform: string | undefined; name: string }>
  | Readonly<{
      kind: 'arg';
      args: readonly Readonly<{ name: string; value: string | undefined }>[];
    }>
  | (Readonly<{ kind: 'env' }> & Pairs)
  | (Readonly<{ kind: 'label' }> & Pairs)
  | Readonly<{
      kind: 'run';
      command: Command;
      heredocs: readonly Heredoc[];
      mounts: readonly string[];
      network: string;
      isPrivileged: boolean;
    }>
  | Readonly<{
      kind: 'copy';
      isAdd: boolean;
      sources: readonly string[];
      texts: readonly Heredoc[];
      target: string;
      flags: CopyFlags;
      /** A stage, image or named context, or '' for the main build context. */
      from: string;
      keepParents: boolean;
      checksum: string;
      unpack: boolean | undefined;
      keepGitDir: boolean | undefined;
    }>
  | Readonly<{ kind: 'cmd'; command: Command }>
  | Readonly<{ kind: 'entrypoint'; command: Command }>
  | Readonly<{ kind: 'healthcheck'; test: readonly string[]; times: HealthTimes }>
  | Readonly<{ kind: 'expose'; words: readonly string[] }>
  | Readonly<{ kind: 'volume'; words: readonly string[] }>
  | Readonly<{ kind: 'shell'; words: readonly string[] }>
  | Readonly<{ kind: 'workdir'; value: string }>
  | Readonly<{ kind: 'user'; value: string }>
  | Readonly<{ kind: 'stopsignal'; value: string }>
  | Readonly<{ kind: 'maintainer'; value: string }>
  | Readonly<{ kind: 'onbuild'; trigger: string }>;

export type Instruction = InstructionBody &
  Lines &
  Readonly<{
    /** The instruction keyword, as written. */
    word: string;
    /** The full instruction with continuation lines joined, excluding heredoc bodies. */
    text: string;
    comments: readonly string[];
  }>;

export type InstructionOf<Kind extends Instruction['kind']> = Extract<
  Instruction,
  { readonly kind: Kind }
>;
