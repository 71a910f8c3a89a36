import type { ContainerSpec, ServiceSpec } from '../../../../shared/gen/shoal/v1/objects.ts';
import { containerOptions } from '../../../../shared/model/container/container-options.ts';
import { preStartSteps } from '../../../../shared/model/service/pre-start.ts';
import { invalid } from '../../../model/errors.ts';
import type { ReadView } from '../../../store/types.ts';

/** The kernel's limit for one argument or NAME=VALUE, including its terminating zero byte (MAX_ARG_STRLEN with 4 KiB pages). */
const MAX_STRING_BYTES = 128 * 1024;
const MAX_NAME_CHARACTERS = 64;

/**
 * Rejects a variable or argument that execve(2) cannot pass to a process. A problem that the stored spec has too is
 * accepted, so that the service can still be scaled and repaired.
 */
export function checkExecLimits(view: ReadView, spec: ServiceSpec, stored?: ServiceSpec): void {
  const problems = problemsOf(view, spec);
  if (problems.length === 0) return;
  const known = new Set(stored && problemsOf(view, stored));
  const added = problems.find((problem) => !known.has(problem));
  if (added !== undefined) throw invalid(added);
}

function problemsOf(view: ReadView, spec: ServiceSpec): string[] {
  const container = spec.task?.container;
  if (container === undefined) return [];
  return [
    ...[...oversized(container), ...secretProblems(view, container)].map(
      (problem) => `ContainerSpec: ${problem}`,
    ),
    ...preStartSteps(spec).flatMap((step, index) =>
      oversized(step).map((problem) => `PreStart: step ${index + 1}: ${problem}`),
    ),
  ];
}

/** Describes each variable and argument that is too large. */
export function oversized({
  env,
  command,
  args,
}: Pick<ContainerSpec, 'env' | 'command' | 'args'>): string[] {
  const isTooLarge = (text: string) => Buffer.byteLength(text) >= MAX_STRING_BYTES;
  const limit = (text: string) =>
    `has ${Buffer.byteLength(text)} bytes, but Linux limits it to less than 128 KiB: pass the data as a file, such as a config or a secret`;
  const nameOf = (entry: string) => entry.split('=', 1)[0]?.slice(0, MAX_NAME_CHARACTERS);
  return [
    ...env.filter(isTooLarge).map((entry) => `env: the variable ${nameOf(entry)} ${limit(entry)}`),
    ...[...command, ...args].filter(isTooLarge).map((text) => `an argument ${limit(text)}`),
  ];
}

/** The content of a secret with a driver or a template is known only in the task, where the launcher checks it. */
function secretProblems(view: ReadView, { labels, secrets }: ContainerSpec): string[] {
  return containerOptions(labels).secretEnv.flatMap(({ name, file }) => {
    const reference = secrets.find((each) => (each.file?.name ?? each.secretName) === file);
    const secret = reference && view.get('secret', reference.secretId)?.spec;
    if (secret === undefined || secret.templating) return [];
    const reason = secret.data.includes(0)
      ? 'contains a zero byte'
      : `${name}=`.length + secret.data.length >= MAX_STRING_BYTES &&
        'exceeds the limit of 128 KiB for a variable';
    return reason
      ? `the secret ${secret.name} cannot be the variable ${name}, because it ${reason}: remove x-env, and read the secret as a file`
      : [];
  });
}
