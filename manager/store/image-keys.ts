import { digestOfName } from '../../shared/docker/reference.ts';
import type { Service } from '../../shared/gen/shoal/v1/objects.ts';

/** Returns the image references in the current and the previous spec of a service. */
export function imagesOfService({ spec, previousSpec }: Service): string[] {
  return [spec, previousSpec].flatMap((each) => {
    const { image = '', mounts = [] } = each?.task?.container ?? {};
    const mounted = mounts.filter(({ type }) => type === 'image').map(({ source }) => source);
    return [image, ...mounted].filter((reference) => reference !== '');
  });
}

/** Returns the `ServiceImage.key` of each image of a service. */
export function imageKeys(service: Service): string[] {
  return imagesOfService(service).map((reference) => digestOfName(reference) ?? reference);
}
