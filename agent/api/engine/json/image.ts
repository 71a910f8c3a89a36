import type { Healthcheck } from '../../../../shared/gen/shoal/v1/objects.ts';
import type { Image, ImageConfig, ImageIndex } from '../../../image/types.ts';
import type { Call } from '../../http/http.ts';
import { removedIn } from '../version.ts';

/** One row of `GET /images/json`. */
export function imageSummaryJson(image: Image, containers: number) {
  return {
    Id: image.id,
    ParentId: image.parent ?? '',
    RepoTags: image.tags,
    RepoDigests: image.repoDigests,
    Created: unixSeconds(image.createdAt),
    Size: image.sizeBytes,
    SharedSize: -1,
    Labels: image.config.labels,
    Containers: containers,
  };
}

/** Returns the response of `GET /images/{name}/json`. */
export function imageJson(image: Image, call: Pick<Call, 'api' | 'hasVersion'>) {
  const config = imageConfigJson(image.config);
  return {
    Id: image.id,
    RepoTags: image.tags,
    RepoDigests: image.repoDigests,
    Parent: image.parent ?? '',
    Comment: image.history.at(-1)?.comment ?? '',
    Created: image.createdAt,
    // Docker returns this field only up to API 1.44. docker-compose 1.29 uses the newest version and fails without it.
    ContainerConfig: config,
    DockerVersion: '',
    Author: image.author,
    Config: removedIn(call, 50) ? withoutContainerFields(config) : config,
    Architecture: image.architecture,
    ...(image.variant !== undefined && { Variant: image.variant }),
    Os: image.os,
    Size: image.sizeBytes,
    ...(call.api < 44 && { VirtualSize: image.sizeBytes }),
    GraphDriver: { Name: 'overlayfs', Data: null },
    RootFS: { Type: 'layers', Layers: image.diffIds },
    Metadata: { LastTagTime: '0001-01-01T00:00:00Z' },
  };
}

function imageConfigJson(config: ImageConfig) {
  return {
    Hostname: '',
    Domainname: '',
    User: config.user,
    AttachStdin: false,
    AttachStdout: false,
    AttachStderr: false,
    ...(config.exposedPorts.length > 0 && { ExposedPorts: keys(config.exposedPorts) }),
    Tty: false,
    OpenStdin: false,
    StdinOnce: false,
    Env: config.env.length > 0 ? config.env : null,
    Cmd: config.cmd.length > 0 ? config.cmd : null,
    ...(config.healthcheck && {
      Healthcheck: Object.fromEntries(
        Object.entries(healthcheckJson(config.healthcheck)).filter(([, value]) => value !== 0),
      ),
    }),
    Image: '',
    Volumes: config.volumes.length > 0 ? keys(config.volumes) : null,
    WorkingDir: config.workingDir,
    Entrypoint: config.entrypoint.length > 0 ? config.entrypoint : null,
    OnBuild: config.onBuild ?? null,
    ...(config.shell && { Shell: config.shell }),
    ...(config.argsEscaped && { ArgsEscaped: true }),
    Labels: Object.keys(config.labels).length > 0 ? config.labels : null,
    ...(config.stopSignal !== '' && { StopSignal: config.stopSignal }),
  };
}

/** Removes the fields that API 1.50 omits because only containers have them. */
function withoutContainerFields(config: ReturnType<typeof imageConfigJson>) {
  const { Hostname, Domainname, AttachStdin, AttachStdout, AttachStderr, ...rest } = config;
  const { Tty, OpenStdin, StdinOnce, Image, ...own } = rest;
  return own;
}

/** Returns the `Manifests` field of an index. `users` lists the containers of an image id. */
export function manifestsJson(
  { variants }: ImageIndex,
  users: (imageId: string) => readonly string[],
) {
  return variants.map(({ descriptor, contentBytes = 0, image }) => {
    const { digest, platform, annotations = {} } = descriptor;
    const unpackedBytes = image?.sizeBytes ?? 0;
    const attested = annotations['vnd.docker.reference.digest'];
    return {
      ID: digest,
      Descriptor: descriptor,
      Available: contentBytes > 0,
      Size: { Content: contentBytes, Total: contentBytes + unpackedBytes },
      ...(attested === undefined
        ? {
            Kind: 'image',
            ImageData: {
              Platform: platform,
              Size: { Unpacked: unpackedBytes },
              Containers: image === undefined ? [] : users(image.id),
            },
          }
        : { Kind: 'attestation', AttestationData: { For: attested } }),
    };
  });
}

/**
 * Returns the response of `GET /images/{name}/history`, newest first. As for pulled images in Docker, only the top
 * entry has an id.
 */
export function historyJson(image: Image) {
  let layer = 0;
  return image.history
    .map((entry, index) => {
      const isTop = index === image.history.length - 1;
      return {
        Id: isTop ? image.id : '<missing>',
        Created: unixSeconds(entry.createdAt),
        CreatedBy: entry.createdBy,
        Tags: isTop && image.tags.length > 0 ? image.tags : null,
        Size: entry.emptyLayer ? 0 : (image.layerBytes[layer++] ?? 0),
        Comment: entry.comment,
      };
    })
    .reverse();
}

/** Converts an RFC 3339 time to Unix seconds. Returns 0 for an empty or invalid time. */
export function unixSeconds(at: string): number {
  const ms = Date.parse(at);
  return Number.isNaN(ms) ? 0 : Math.floor(ms / 1000);
}

function keys(names: readonly string[]): Record<string, object> {
  return Object.fromEntries(names.map((name) => [name, {}]));
}

/** Returns a health check in the format of image and container configs. Durations are in nanoseconds. */
export function healthcheckJson(check: Healthcheck) {
  return {
    Test: check.test,
    Interval: check.intervalNs,
    Timeout: check.timeoutNs,
    StartPeriod: check.startPeriodNs,
    StartInterval: check.startIntervalNs,
    Retries: check.retries,
  };
}
