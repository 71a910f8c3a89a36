// Converts the top-level key `x-single-node`, which keeps all services of a stack on one node.
import type { ServiceSpecJson } from '../../docker/api/service-spec.ts';
import { PLACE_GROUP_LABEL, SINGLE_NODE_LABEL } from '../../labels/names.ts';
import { canRunOnOneNode } from './one-task.ts';
import { type Entry, PlaceError } from './reader.ts';

export const SINGLE_NODE_KEY = 'x-single-node';

/** The value of `SINGLE_NODE_LABEL` if the scheduler chooses the node. Any other value is a host name. */
export const ANY_NODE = 'true';

/**
 * Returns the service as a member of the stack's placement group, or with a constraint if the file names the node. The
 * container label replaces the running tasks, which a new group alone would leave on their nodes.
 */
export function onSingleNode(spec: ServiceSpecJson, file: Entry): ServiceSpecJson {
  const given = file.at(SINGLE_NODE_KEY);
  const written = given.isGiven ? given.text : '';
  if (/^(|false|no|off)$/i.test(written)) return spec;
  const node = /^(true|yes|on)$/i.test(written) ? ANY_NODE : written;
  const { Labels, TaskTemplate } = spec;
  const ContainerSpec = {
    ...TaskTemplate.ContainerSpec,
    Labels: { ...TaskTemplate.ContainerSpec?.Labels, [SINGLE_NODE_LABEL]: node },
  };
  if (node !== ANY_NODE) {
    const own = TaskTemplate.Placement?.Constraints ?? [];
    const Constraints = [...new Set([...own, `node.hostname==${node}`])];
    const Placement = { ...TaskTemplate.Placement, Constraints };
    return { ...spec, TaskTemplate: { ...TaskTemplate, ContainerSpec, Placement } };
  }
  if (!canRunOnOneNode(spec)) {
    throw new PlaceError(
      given.path,
      `${spec.Name} can have tasks on several nodes, so the stack cannot move as a group: replace true with the host name of a node`,
    );
  }
  return {
    ...spec,
    Labels: { ...Labels, [PLACE_GROUP_LABEL]: 'single-node' },
    TaskTemplate: { ...TaskTemplate, ContainerSpec },
  };
}

/** Returns `ANY_NODE`, the host name of the stack's node, or undefined if the service can run anywhere. */
export function singleNodeOf({ TaskTemplate }: ServiceSpecJson): string | undefined {
  return TaskTemplate.ContainerSpec?.Labels?.[SINGLE_NODE_LABEL];
}
