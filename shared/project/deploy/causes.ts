// Explains why a task has failed, from the error that agents of every version report and from the task's log.

export type Cause = Readonly<{
  /** The error, without the prefixes of the container runtime. */
  reason: string;
  remedy?: string;
  /**
   * `permanent` if another attempt cannot succeed. `crash` if the process has failed, which can pass once another service
   * is up. `node` if the task can start only on another node. `temporary` if the node could not prepare the task, as
   * during an outage of the registry.
   */
  kind: 'permanent' | 'crash' | 'node' | 'temporary';
}>;

const MISSING_IMAGE = /^No such image: \S+(?: \((.*)\))?$/;
const MISSING_BIND = /bind source path does not exist/;
const REGISTRY_REFUSAL = /manifest for \S+ not found|pull access denied/;
const RATE_LIMIT = /toomanyrequests|rate limit/i;
const HEALTH_CHECK = /^task: unhealthy container|^its health check fails/;
/** The error of the OCI runtime for a command that it cannot run. */
const BAD_COMMAND =
  /exec: ("(?:[^"\\]|\\.)*"): (executable file not found|stat |permission denied)/;
/** The last line of a shell that cannot find a command. */
const SHELL_NOT_FOUND = /sh: (?:(?:line )?\d+: )?([^\s:]+): (?:command )?not found$/;

const OTHER_PLATFORM =
  'Use an image for the platform of the nodes, or build it with "platform" in the Compose file.';

/** Explains the error of a task. A command below one of `mountTargets` can still be provided by another service. */
export function taskCause(
  error: string,
  isRejected: boolean,
  mountTargets: readonly string[] = [],
): Cause {
  const [, quoted, problem] = BAD_COMMAND.exec(error) ?? [];
  if (HEALTH_CHECK.test(error)) return healthCause(error, quoted);
  if (isRejected) return rejectionCause(error);
  if (quoted !== undefined) {
    const isMounted = mountTargets.some((target) => quoted.startsWith(`"${target}`));
    const kind = isMounted ? 'crash' : 'permanent';
    if (problem === 'permission denied') {
      const remedy = 'Make the file executable with "chmod +x".';
      return { reason: `the command ${quoted} is not executable`, remedy, kind };
    }
    const remedy = 'Correct "command" or "entrypoint", or install the program in the image.';
    return { reason: `the command ${quoted} is not in the image`, remedy, kind };
  }
  if (!error.includes('): out of memory')) return { reason: error, kind: 'crash' };
  const remedy = 'Raise deploy.resources.limits.memory, or make the program use less memory.';
  return { reason: error, remedy, kind: 'crash' };
}

function healthCause(error: string, quoted: string | undefined): Cause {
  const word = SHELL_NOT_FOUND.exec(error)?.[1];
  const command = quoted ?? (word && `"${word}"`);
  if (!command) return { reason: error, kind: 'crash' };
  return {
    reason: `the health check needs ${command}, which the image cannot run`,
    remedy: 'Install the program in the image, or change "healthcheck.test".',
    kind: 'permanent',
  };
}

function rejectionCause(reason: string): Cause {
  if (MISSING_BIND.test(reason)) {
    const remedy = 'Create the path on the node, or add a constraint for a node that has it.';
    return { reason, remedy, kind: 'node' };
  }
  const [isImage, detail] = MISSING_IMAGE.exec(reason) ?? [];
  if (isImage && detail?.includes('no matching manifest'))
    return { reason, remedy: OTHER_PLATFORM, kind: 'permanent' };
  // Agents omit the detail only if the registry has answered that it has no such image.
  const isRefused =
    detail === undefined || (REGISTRY_REFUSAL.test(detail) && !RATE_LIMIT.test(detail));
  if (!isImage || !isRefused) return { reason, kind: 'temporary' };
  const remedy =
    'Check the name and the tag of the image. If it is private, run "shoal login" and deploy with --with-registry-auth.';
  return { reason, remedy, kind: 'permanent' };
}

const LINE_ENDINGS = 'Convert its line endings to LF, for example with "dos2unix".';
const LOG_REMEDIES: readonly (readonly [RegExp, string])[] = [
  [
    /exec format error$/im,
    `The program is for another platform, or a script lacks its "#!" line. ${OTHER_PLATFORM}`,
  ],
  [
    /^exec \S+: no such file or directory$/m,
    `The file exists, but its interpreter does not. If it is a script, it may have Windows line endings (CRLF). ${LINE_ENDINGS}`,
  ],
  [
    /(\r|\\r|\^M)['’]?: (command not found|not found|no such file|bad interpreter)|illegal option -\r/i,
    `A script has Windows line endings (CRLF). ${LINE_ENDINGS}`,
  ],
];

/** Returns the remedy for a mistake that only the log of a failed task shows. */
export function logRemedy(log: string): string | undefined {
  return LOG_REMEDIES.find(([pattern]) => pattern.test(log))?.[1];
}

/** Returns a failure's message, with the remedy on a line of its own. */
export function withRemedy(reason: string, remedy: string | undefined): string {
  return remedy === undefined ? reason : `${reason}\n${remedy}`;
}
