// Explains why a task has failed, from its reason and its log.
import type { Reason } from '../../reasons/codes.ts';
import {
  badCommand,
  type LogFault,
  logFault,
  missingShellCommand,
  pullFault,
} from '../../reasons/outside.ts';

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

const OTHER_PLATFORM =
  'Use an image for the platform of the nodes, or build it with "platform" in the Compose file.';

/**
 * Explains the error of a task, which has the code `reason`. A command below one of `mountTargets` can still be provided
 * by another service.
 */
export function taskCause(
  error: string,
  reason: Reason | undefined,
  isRejected: boolean,
  mountTargets: readonly string[] = [],
): Cause {
  const { quoted, isPresent } = badCommand(error) ?? {};
  if (reason?.code === 'unhealthy' || reason?.code === 'initializing')
    return healthCause(error, quoted);
  if (isRejected) return rejectionCause(error, reason);
  if (quoted !== undefined) {
    const isMounted = mountTargets.some((target) => quoted.startsWith(`"${target}`));
    const kind = isMounted ? 'crash' : 'permanent';
    if (isPresent) {
      const remedy = 'Make the file executable with "chmod +x".';
      return { reason: `the command ${quoted} is not executable`, remedy, kind };
    }
    const remedy = 'Correct "command" or "entrypoint", or install the program in the image.';
    return { reason: `the command ${quoted} is not in the image`, remedy, kind };
  }
  if (reason?.code !== 'out-of-memory') return { reason: error, kind: 'crash' };
  const remedy = 'Raise deploy.resources.limits.memory, or make the program use less memory.';
  return { reason: error, remedy, kind: 'crash' };
}

function healthCause(error: string, quoted: string | undefined): Cause {
  const word = missingShellCommand(error);
  const command = quoted ?? (word && `"${word}"`);
  if (!command) return { reason: error, kind: 'crash' };
  return {
    reason: `the health check needs ${command}, which the image cannot run`,
    remedy: 'Install the program in the image, or change "healthcheck.test".',
    kind: 'permanent',
  };
}

function rejectionCause(reason: string, coded: Reason | undefined): Cause {
  if (coded?.code === 'bind-missing') {
    const remedy = 'Create the path on the node, or add a constraint for a node that has it.';
    return { reason, remedy, kind: 'node' };
  }
  if (coded?.code !== 'image-missing') return { reason, kind: 'temporary' };
  const fault = coded.error === undefined ? 'refused' : pullFault(coded.error);
  if (fault === undefined) return { reason, kind: 'temporary' };
  if (fault === 'wrong-platform') return { reason, remedy: OTHER_PLATFORM, kind: 'permanent' };
  const remedy =
    'Check the name and the tag of the image. If it is private, run "shoal login" and deploy with --with-registry-auth.';
  return { reason, remedy, kind: 'permanent' };
}

const LINE_ENDINGS = 'Convert its line endings to LF, for example with "dos2unix".';
const LOG_REMEDIES: Readonly<Record<LogFault, string>> = {
  'wrong-format': `The program is for another platform, or a script lacks its "#!" line. ${OTHER_PLATFORM}`,
  'no-interpreter': `The file exists, but its interpreter does not. If it is a script, it may have Windows line endings (CRLF). ${LINE_ENDINGS}`,
  'line-endings': `A script has Windows line endings (CRLF). ${LINE_ENDINGS}`,
};

/** Returns the remedy for a mistake that only the log of a failed task shows. */
export function logRemedy(log: string): string | undefined {
  const fault = logFault(log);
  return fault && LOG_REMEDIES[fault];
}

/** Returns a failure's message, with the remedy on a line of its own. */
export function withRemedy(reason: string, remedy: string | undefined): string {
  return remedy === undefined ? reason : `${reason}\n${remedy}`;
}
