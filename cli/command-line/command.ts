import type { Failover } from '../engine/io/connector.ts';
import type { Engine } from '../engine/io/engine.ts';

/**
 * A command-line flag. `value` is the placeholder for its value in the help text, and a flag without `value` is
 * boolean. A flag with `many` can be repeated.
 */
export type Flag = Readonly<{ short?: string; value?: string; many?: true; about: string }>;
export type Flags = Readonly<Record<string, Flag>>;
/** Flags for splitting a command line, which need no description. */
export type FlagSyntax = Readonly<Record<string, Partial<Flag>>>;

type ValueOf<F extends Flag> = F extends { many: true }
  ? readonly string[]
  : F extends { value: string }
    ? string
    : boolean;
export type Values<F extends Flags> = { readonly [Name in keyof F]?: ValueOf<F[Name]> };

/** Flags that every command accepts, before or after the command name. */
export const GLOBAL_FLAGS = {
  host: {
    short: 'H',
    value: 'ADDRESS',
    about:
      'Daemon to connect to: ssh://USER@HOST, https://HOST:PORT, tcp://HOST:PORT or unix:///PATH (default: $DOCKER_HOST, the current context, or the local daemon)',
  },
  context: {
    value: 'CONTEXT',
    about: 'Context to use (default: $DOCKER_CONTEXT, or the current context)',
  },
  tlsverify: { about: 'Use TLS and verify the daemon (default: $DOCKER_TLS_VERIFY)' },
  tls: { about: 'Use TLS without verifying the daemon' },
  tlscacert: {
    value: 'FILE',
    about: 'CA certificate (default: ca.pem in $DOCKER_CERT_PATH or ~/.docker)',
  },
  tlscert: {
    value: 'FILE',
    about: 'Client certificate (default: cert.pem in $DOCKER_CERT_PATH or ~/.docker)',
  },
  tlskey: {
    value: 'FILE',
    about: 'Client key (default: key.pem in $DOCKER_CERT_PATH or ~/.docker)',
  },
  format: { value: 'FORMAT', about: 'Output format: table (default) or json' },
  help: { short: 'h', about: 'Show help for a command' },
  version: { short: 'v', about: 'Show the version' },
} as const satisfies Flags;

/** The `--stale` flag of list commands that a manager can serve without a leader. */
export const STALE = {
  stale: {
    about:
      "Read this manager's local state, which may be outdated. Works when the cluster has no leader",
  },
} as const satisfies Flags;

export type Call<F extends Flags> = Readonly<{
  engine: Engine;
  flags: Values<F & typeof GLOBAL_FLAGS>;
  /** The positional arguments after the command name. */
  rest: readonly string[];
}>;

export type Command<F extends Flags = Flags> = Readonly<{
  /** The name within the group. It has two words if the group has several subjects, as in `alert sink add`. */
  name: string;
  about: string;
  /** The positional arguments as shown in the usage line. If absent, the command rejects all arguments. */
  takes?: string;
  flags?: F;
  /**
   * Number of arguments that the command itself takes. Everything after them, including flags, is passed through as the
   * command line of another program.
   */
  passesAfter?: number;
  /**
   * Set for a command that waits for an operation in the cluster. Its requests are repeated during an outage. With
   * `on-host`, the command needs one host throughout, and waits for that host's daemon instead of using another manager.
   */
  waits?: true | 'on-host';
  /** The flag that makes the command wait, and use any manager. */
  waitsWith?: string;
  /** When the command can use another manager of its context. The default is `any-time` if it waits, else `at-start`. */
  failover?: Failover;
  /** Set for the command whose `--environment` can name a new environment, also outside a project. */
  addsEnvironment?: true;
  examples: readonly string[];
  /** The commands whose names continue this one's, such as `env set`. Only a command outside a group can have them. */
  subcommands?: readonly Command[];
}> & { run(call: Call<F>): Promise<void> };

/** Commands that share their first word, such as `service ls` and `service ps`. */
export type Group = Readonly<{ name: string; about: string; commands: readonly Command[] }>;

export type Entry = Command | Group;

/** Declares a command and infers the types of its flag values from `flags`. */
export function command<const F extends Flags = Record<never, never>>(spec: Command<F>): Command {
  return spec as unknown as Command;
}
