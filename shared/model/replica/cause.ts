// Explains why a task has failed, and decides whether another attempt can succeed.
import type { Diagnosis } from '../../reasons/codes.ts';
import {
  badCommand,
  isOutsideError,
  isTransient,
  missingShellCommand,
  pullFault,
  withoutRuntimePrefix,
} from '../../reasons/outside.ts';
import { badCommandText } from '../../reasons/plain-error.ts';
import { reasonText } from '../../reasons/text.ts';
import { printable } from '../../text/text.ts';
import { checkRemedy, diagnosisOf } from './diagnosis.ts';
import type { TaskFacts } from './task.ts';

export type CauseKind =
  /** Another attempt cannot succeed. */
  | 'permanent'
  /** The container could not be created or started. The error is permanent if it repeats. */
  | 'setup'
  /** The task can start only on another node. */
  | 'node'
  /** The container could not be created or started, but the cause can pass, like an outage of the registry. */
  | 'temporary'
  /** The process has failed, which can pass once another service is up. */
  | 'crash'
  /** A process without clients has exited with 0, which may be its normal behavior. */
  | 'early-exit';

export type Cause = Readonly<{
  /** The error on one line, without the prefixes of the container runtime. */
  reason: string;
  remedy?: string;
  kind: CauseKind;
}>;

type Failed = Pick<TaskFacts, 'state' | 'error' | 'reason' | 'hasClients' | 'mountTargets'>;

export const OTHER_PLATFORM =
  'Use an image for the platform of the nodes, or build it with "platform" in the Compose file.';

/** Explains the error of a task, or its exit with status 0. */
export function causeOf(task: Failed): Cause {
  if (task.state === 'complete') {
    return {
      reason: 'its process exited with status 0, but a service must keep running',
      remedy: 'Run the server in the foreground, not as a daemon.',
      kind: task.hasClients ? 'crash' : 'early-exit',
    };
  }
  const { reason: coded } = task;
  const reason = printable(task.error);
  switch (coded?.code) {
    case 'unhealthy':
    case 'initializing':
      return healthCause(reason, printable(coded.output), diagnosisOf(coded));
    case 'out-of-memory':
      return { reason, remedy: memoryRemedy(coded.isNodeFull), kind: 'crash' };
    case 'exited':
    case 'restarted':
    case 'container-lost':
    case 'cannot-restart':
      return { reason, kind: 'crash' };
    case 'bind-missing': {
      const remedy = 'Create the path on the node, or add a constraint for a node that has it.';
      return { reason, remedy, kind: 'node' };
    }
    case 'image-missing':
      return pullCause(reason, coded.error);
    case 'setup-delayed':
      return { reason, kind: 'temporary' };
    default:
      return commandCause(reason, task) ?? setupCause(withoutRuntimePrefix(reason));
  }
}

function memoryRemedy(isNodeFull: boolean | undefined): string {
  if (isNodeFull === undefined)
    return "Check the memory of the node, and the service's memory limit if it has one.";
  return isNodeFull
    ? 'Free or add memory on the node. Another service can be the cause, and "shoal status" lists the largest users.'
    : 'Raise deploy.resources.limits.memory, or make the program use less memory.';
}

function setupCause(reason: string): Cause {
  if (isOutsideError('unknown-user', reason)) {
    const remedy = 'Set "user" and "group_add" to names that the image has, or to numeric IDs.';
    return { reason, remedy, kind: 'setup' };
  }
  if (isOutsideError('no-command', reason))
    return { reason, remedy: 'Set "command", or add a CMD to the Dockerfile.', kind: 'permanent' };
  return { reason, kind: isTransient(reason) ? 'temporary' : 'setup' };
}

/** Explains a command that the runtime cannot run. Another service can still provide a command below a mount. */
function commandCause(error: string, { mountTargets }: Failed): Cause | undefined {
  const command = badCommand(error);
  if (command === undefined) return undefined;
  const isMounted = mountTargets.some((target) => command.quoted.startsWith(`"${target}`));
  const remedy = command.isPresent
    ? 'Make the file executable with "chmod +x".'
    : 'Correct "command" or "entrypoint", or install the program in the image.';
  return { reason: badCommandText(command), remedy, kind: isMounted ? 'crash' : 'permanent' };
}

function healthCause(reason: string, output: string, diagnosis: Diagnosis | undefined): Cause {
  const word = missingShellCommand(output);
  const command = badCommand(output)?.quoted ?? (word && `"${word}"`);
  if (command) {
    return {
      reason: `the health check needs ${command}, which the image cannot run`,
      remedy: 'Install the program in the image, or change "healthcheck.test".',
      kind: 'permanent',
    };
  }
  if (diagnosis === undefined || diagnosis.code === 'runs-server') return { reason, kind: 'crash' };
  return {
    reason: printable(reasonText(diagnosis)),
    remedy: checkRemedy(diagnosis),
    kind: diagnosis.isCertain ? 'permanent' : 'crash',
  };
}

/** `error` is undefined if the registry has answered that it has no such image. */
function pullCause(reason: string, error: string | undefined): Cause {
  const fault = error === undefined ? 'refused' : pullFault(error);
  if (fault === undefined) return { reason, kind: 'temporary' };
  if (fault === 'wrong-platform') return { reason, remedy: OTHER_PLATFORM, kind: 'permanent' };
  if (fault === 'untrusted') {
    const remedy =
      'Install the CA certificate of the registry, or add the registry to "insecure-registries".';
    return { reason, remedy, kind: 'setup' };
  }
  const remedy =
    'Check the name and the tag of the image. If it is private, run "shoal login" and deploy again. To replace a stored login, deploy with --with-registry-auth.';
  return { reason, remedy, kind: 'permanent' };
}
