// Names the anonymous volumes of a stack, because Compose keeps their data when it recreates a container.

import type { MountJson, ServiceSpecJson } from '../../docker/api/service-spec.ts';
import { STACK_LABEL } from '../../labels/names.ts';
import { hasComposeLifecycle } from '../../model/service/lifecycle.ts';
import { anonymousVolumeSource } from '../../model/volume/derived-volumes.ts';
import { hasOneTask } from '../compose/one-task.ts';
import { absolutePath } from '../compose/paths.ts';
import { mountsOf } from './bind-records.ts';
import type { SummaryLine } from './summary-line.ts';

const isAnonymous = ({ Type, Source }: MountJson) => Type === 'volume' && !Source;

/**
 * Returns the spec with a named volume in place of each anonymous one, if the service has a single replica. The name
 * contains the slot, so the service keeps its data when it is scaled up later. With several replicas, the nodes name a
 * volume only once a task has written to it (`kept-mounts.ts`), so that a stateless service keeps its start-first updates.
 */
export function withNamedVolumes(
  spec: ServiceSpecJson,
  stack: string,
  live: readonly ServiceSpecJson[],
): Readonly<{ spec: ServiceSpecJson; summary: readonly SummaryLine[]; notes: readonly string[] }> {
  const { Name, Mode, TaskTemplate } = spec;
  const [summary, notes]: [SummaryLine[], string[]] = [[], []];
  if (!mountsOf(spec).some(isAnonymous)) return { spec, summary, notes };
  const running = live.find((each) => each.Name === Name);
  const deployed = running === undefined ? [] : mountsOf(running);
  const Mounts = mountsOf(spec).map((mount) => {
    if (!isAnonymous(mount)) return mount;
    const { Target = '' } = mount;
    const Source = anonymousVolumeSource(
      stack,
      Name.slice(stack.length + 1),
      absolutePath('/', Target),
    );
    const isDeployed = deployed.some((each) => each.Source === Source);
    if (Mode.Replicated === undefined) {
      notes.push(
        `${Name}: the anonymous volume ${Target} starts empty in every new task. To keep its data, use a named volume`,
      );
      return mount;
    }
    // A name would replace the tasks of a service that has only been scaled down.
    const isNamedByNodes =
      hasComposeLifecycle(running?.Labels) &&
      deployed.some((each) => isAnonymous(each) && each.Target === Target);
    if ((!hasOneTask(spec) || isNamedByNodes) && !isDeployed) return mount;
    summary.push({
      text: `anonymous volume ${Target} of ${Name}: volume ${Source}`,
      entry: { heading: 'Kept in an anonymous volume', item: `${Name}:${Target}` },
      volume: Source,
      isDeployed,
    });
    const VolumeOptions = { ...mount.VolumeOptions, Labels: { [STACK_LABEL]: stack } };
    return { ...mount, Source, VolumeOptions };
  });
  const ContainerSpec = { ...TaskTemplate.ContainerSpec, Mounts };
  return { spec: { ...spec, TaskTemplate: { ...TaskTemplate, ContainerSpec } }, summary, notes };
}
