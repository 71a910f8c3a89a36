import type { TaskSpecJson } from '../../docker/api/service-spec.ts';
import { LIFECYCLE_LABEL } from '../../labels/names.ts';
import { LIFECYCLE_LABELS } from '../../model/service/lifecycle.ts';
import type { Meaning } from './meaning.ts';
import { type Entry, invalidValue } from './reader.ts';

type Role = Readonly<{
  meaning: Meaning;
  isJob: boolean;
  /** Whether another service waits for this one to complete. */
  isAwaited: boolean;
}>;

/** Returns the labels of the Compose life cycle. `canFinish` applies only to a service without a restart policy. */
export function lifecycleLabels(
  service: Entry,
  canFinish: boolean,
): Readonly<Record<string, string>> {
  const hasPolicy = service.at('deploy').at('restart_policy').isGiven || restartOf(service) !== '';
  return !canFinish || hasPolicy
    ? { [LIFECYCLE_LABEL]: LIFECYCLE_LABELS[LIFECYCLE_LABEL] }
    : LIFECYCLE_LABELS;
}

/** Reads `deploy.restart_policy`, or else converts `restart`. A service without either key gets no policy. */
export function readRestart(
  service: Entry,
  { meaning, isJob, isAwaited }: Role,
): Pick<TaskSpecJson, 'RestartPolicy'> {
  const policy = service.at('deploy').at('restart_policy');
  if (policy.isGiven) {
    return {
      RestartPolicy: {
        ...policy.at('condition').as('Condition', ({ text }) => text),
        ...policy.at('delay').as('Delay', ({ durationNs }) => durationNs),
        ...policy.at('max_attempts').as('MaxAttempts', ({ count }) => count),
        ...policy.at('window').as('Window', ({ durationNs }) => durationNs),
      },
    };
  }
  const restart = service.at('restart');
  const word = restartOf(service);
  if (word === '' || word === 'no') {
    // Repeating a migration that failed halfway can do harm, so a dependency is retried only if the file asks for it.
    const runsOnce = meaning !== 'swarm' && (word === 'no' || (isJob && isAwaited));
    return runsOnce ? { RestartPolicy: { Condition: 'none' } } : {};
  }
  const [, name, attempts = '0'] =
    /^(always|unless-stopped|on-failure)(?::(\d+))?$/.exec(word) ?? [];
  if (name === undefined) {
    throw invalidValue(
      restart.path,
      'no, always, unless-stopped, on-failure or on-failure:3',
      restart.value,
    );
  }
  // A job that restarted after each success would never finish.
  const Condition = name === 'on-failure' || isJob ? 'on-failure' : 'any';
  return {
    RestartPolicy: { Condition, ...(Number(attempts) > 0 && { MaxAttempts: Number(attempts) }) },
  };
}

/** Reports whether `restart: "no"` applies to the service, so that it runs once for each deployment. */
export function isOneShot(service: Entry, meaning: Meaning): boolean {
  const hasPolicy = service.at('deploy').at('restart_policy').isGiven;
  return meaning !== 'swarm' && !hasPolicy && restartOf(service) === 'no';
}

function restartOf(service: Entry): string {
  const restart = service.at('restart');
  // A YAML 1.1 tool turns an unquoted `no` into false.
  if (restart.value === false) return 'no';
  return restart.isGiven ? restart.text : '';
}
