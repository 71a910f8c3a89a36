// Terraform's Docker provider compares a service's image with the string that it sent, and plans an update if Shoal added a digest.
// The provider identifies itself only by Go's default user agent, so all such clients read back the name that they sent.
import { withTag } from '../../../../shared/docker/reference.ts';
import type { Service, ServiceSpec } from '../../../../shared/gen/shoal/v1/objects.ts';
import { REQUESTED_IMAGE_LABEL } from '../../../../shared/labels/names.ts';
import type { Call } from '../../http/http.ts';

/** Reports whether the client expects to read back the image name that it sent. */
export function comparesImages({ headers }: Pick<Call, 'headers'>): boolean {
  return headers['user-agent']?.startsWith('Go-http-client/') ?? false;
}

/** Records the image name that the client sent in a service label, if the pinned spec has a different image name. */
export function withRequestedImage(pinned: ServiceSpec, requested: string): ServiceSpec {
  if (pinned.task?.container?.image === requested) return pinned;
  return { ...pinned, labels: { ...pinned.labels, [REQUESTED_IMAGE_LABEL]: requested } };
}

/** Returns the image name that the client originally sent, unless another client has changed the image since. */
export function requestedImage({ labels, task }: ServiceSpec): string | undefined {
  const name = labels[REQUESTED_IMAGE_LABEL];
  return name && task?.container?.image.startsWith(`${withTag(name)}@`) ? name : undefined;
}

/**
 * Returns the service with the image name that the client originally sent instead of the digest-pinned name. Also
 * removes the label that records that name.
 */
export function asRequested(service: Service): Service {
  const { spec } = service;
  if (spec?.task?.container === undefined || spec.labels[REQUESTED_IMAGE_LABEL] === undefined)
    return service;
  const { [REQUESTED_IMAGE_LABEL]: _, ...labels } = spec.labels;
  const container = {
    ...spec.task.container,
    image: requestedImage(spec) ?? spec.task.container.image,
  };
  return { ...service, spec: { ...spec, labels, task: { ...spec.task, container } } };
}
