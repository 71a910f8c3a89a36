import { digestOfName } from '../../shared/docker/reference.ts';
import type { ReleaseSpec, Service, TaskSpec } from '../../shared/gen/shoal/v1/objects.ts';
import { preStartSteps } from '../../shared/model/service/pre-start.ts';

type Specs = Readonly<Partial<Pick<Service, 'spec' | 'previousSpec' | 'workingVersion'>>>;

/** Returns the image references in the current, the previous and the last working spec of a service. */
export function imagesOfService({ spec, previousSpec, workingVersion }: Specs): string[] {
  return [spec, previousSpec, workingVersion?.spec].flatMap((each) => {
    const { image = '', mounts = [] } = each?.task?.container ?? {};
    const mounted = mounts.filter(({ type }) => type === 'image').map(({ source }) => source);
    const ofSteps = preStartSteps(each).map((step) => step.image);
    return [image, ...mounted, ...ofSteps].filter((reference) => reference !== '');
  });
}

/** Returns the `ServiceImage.key` of each image of a service. */
export function imageKeys(service: Specs): string[] {
  return imagesOfService(service).map((reference) => digestOfName(reference) ?? reference);
}

/** Returns the specs with which tasks of a service can start. An update can fall back to the last working version. */
export function runningTaskSpecs({ spec, workingVersion }: Specs): TaskSpec[] {
  return [spec, workingVersion?.spec].flatMap((each) =>
    each?.task?.container?.image ? each.task : [],
  );
}

/** Returns the `ServiceImage.key` of the image of a task's container. */
export function imageKeyOfTask(task: TaskSpec | undefined): string {
  const reference = task?.container?.image ?? '';
  return digestOfName(reference) ?? reference;
}

/** Returns the `ServiceImage.key` of each image of a spec that a release retains. */
export function retainedImageKeys({ service }: ReleaseSpec): string[] {
  return imageKeys({ spec: service });
}
