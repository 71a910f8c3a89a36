import type { ServiceSpec } from '../../../../shared/gen/shoal/v1/objects.ts';
import { NETWORK_OF_LABEL, SECRET_ENV_LABEL } from '../../../../shared/labels/names.ts';
import {
  containerOptions,
  OPTION_LABELS,
  optionProblem,
} from '../../../../shared/model/container/container-options.ts';
import { invalid } from '../../../model/errors.ts';

/** Validates the container labels that hold options, such as `shoal.devices`. */
export function checkContainerOptions({ name, labels: serviceLabels, task }: ServiceSpec): void {
  const { labels = {}, secrets = [] } = task?.container ?? {};
  const reject = (label: string, reason: string) =>
    invalid(`ContainerSpec: labels: ${label}: ${reason}`);
  for (const label of OPTION_LABELS) {
    if (label in serviceLabels) {
      throw invalid(`labels: ${label} is a container label: set it with --container-label`);
    }
    const value = labels[label];
    const problem = value === undefined ? undefined : optionProblem(label, value);
    if (problem !== undefined) throw reject(label, problem);
  }
  const { networkOf, secretEnv } = containerOptions(labels);
  if (networkOf === name) throw reject(NETWORK_OF_LABEL, 'a service cannot join its own network');
  if (networkOf !== undefined && task?.networks[0]?.target !== 'none') {
    throw reject(
      NETWORK_OF_LABEL,
      'the service cannot have networks of its own: use the network none',
    );
  }
  const targets = new Set(secrets.map(({ file, secretName }) => file?.name ?? secretName));
  const variables = new Set<string>();
  for (const { name: variable, file } of secretEnv) {
    if (!targets.has(file)) {
      throw reject(
        SECRET_ENV_LABEL,
        `${variable} needs a secret with the target ${JSON.stringify(file)}: add the secret, or remove the variable from the label`,
      );
    }
    if (variables.has(variable)) throw reject(SECRET_ENV_LABEL, `${variable} is set twice`);
    variables.add(variable);
  }
}
