// Registers the image store and the image policy, and runs their cleanup.

import { digestOfName } from '../../shared/docker/reference.ts';
import type { ImagePolicy as ClusterImagePolicy } from '../../shared/gen/shoal/v1/objects.ts';
import { systemClock as clock } from '../../shared/io/system.ts';
import { readUserFile } from '../../shared/io/user-paths.ts';
import type { ProxySettings } from '../../shared/model/network/http-proxy.ts';
import { provide, resolve, token } from '../../shared/process/open.ts';
import type { SbomJson } from '../../shared/scan/scan.ts';
import { CONTAINERD, FREE_SPACE, type OpenContext } from '../host/open.ts';
import { ImageCollector, type ImageCollectorDeps } from './collector.ts';
import type { CredentialHelper } from './credentials.ts';
import type { GarbageSettings } from './garbage.ts';
import { ContainerdImages } from './images.ts';
import { hostCredentials } from './io/credential-helper.ts';
import { lastUsesFile } from './io/last-uses-file.ts';
import { releaseAbandonedLeases } from './io/leases.ts';
import type { RegistryOptions } from './io/registry-host.ts';
import { ImageTrust } from './trust/image-trust.ts';
import { ImageScanner } from './trust/io/image-scanner.ts';
import { runPolicyCommand } from './trust/io/policy-command.ts';
import { isSignedBy } from './trust/io/public-key.ts';
import { RegistrySignatures } from './trust/io/registry-signatures.ts';
import { SignatureFiles } from './trust/io/signature-files.ts';
import { clusterPolicy, type ImagePolicy } from './trust/policy.ts';
import type { Image } from './types.ts';

export const IMAGES = token<ContainerdImages>('Images');
export const REGISTRIES = token<RegistryOptions>('Registries');
export const TRUST = token<ImageTrust>('Trust');

type Context = OpenContext<
  {
    insecureRegistries: readonly string[];
    registryMirrors: readonly string[];
    credentialHelpers: Readonly<Record<string, CredentialHelper>>;
    proxies: ProxySettings;
    maxDownloads: number | undefined;
    maxUploads: number | undefined;
    imageGarbage: GarbageSettings | undefined;
    imagePolicy: ImagePolicy | undefined;
  },
  'containerdRoot' | 'signatures' | 'imageUses'
>;

/** Callbacks into higher-level subsystems, which this module cannot import. */
type ImagePorts = Readonly<{
  /** Returns the cluster's image policy. Throws if there is one but it cannot be read. */
  clusterImagePolicy: () => ClusterImagePolicy | undefined;
  /** Lists the packages installed in an image, for vulnerability scans. */
  listPackages: (image: Image, name: string, signal: AbortSignal) => Promise<SbomJson>;
  imageUsers: ImageCollectorDeps['users'];
  taskImages: ImageCollectorDeps['wanted'];
}>;

export function openImage(context: Context, ports: ImagePorts) {
  const { flags, paths, lifetime, log } = context;
  register(context, ports);
  return {
    releaseAbandonedLeases(): void {
      lifetime.background(
        releaseAbandonedLeases(resolve(CONTAINERD)),
        'cannot free the disk space used by interrupted pulls and loads',
      );
    },

    /** Starts removing unused images. Call it after the node has loaded its tasks. */
    startGarbageCollection(): void {
      const images = resolve(IMAGES);
      const collector = new ImageCollector({
        images,
        settings: flags.imageGarbage,
        users: ports.imageUsers,
        lastUsedAtMs: (id) => images.lastUsedAtMs(id),
        wanted: ports.taskImages,
        file: lastUsesFile(paths.imageUses),
        clock,
        log: log.with({ part: 'image gc' }),
      });
      const space = resolve(FREE_SPACE);
      space.addCollector('unused images', paths.containerdRoot, (missingBytes) =>
        collector.freeSpace(missingBytes),
      );
      space.addCollector('spare images', paths.containerdRoot, (missingBytes) =>
        images.spare.freeSpace(
          missingBytes,
          async ({ imageId, targetDigest }) =>
            (await ports.imageUsers())(imageId) !== undefined ||
            ports.taskImages().some((name) => digestOfName(name) === targetDigest),
        ),
      );
      space.addCollector('unsubmitted images', paths.containerdRoot, async () =>
        images.disposable.shortenWait(),
      );
      lifetime.background(collector.run(lifetime.signal), 'image garbage collection has stopped');
    },
  };
}

function register({ flags, paths, log }: Context, ports: ImagePorts): void {
  const registries: RegistryOptions = {
    insecure: flags.insecureRegistries,
    mirrors: { 'docker.io': flags.registryMirrors },
    proxies: flags.proxies,
    certificates: ['/etc/shoal/certs.d', '/etc/docker/certs.d'],
    credentials: (host) => hostCredentials(host, flags.credentialHelpers),
  };
  provide(REGISTRIES, () => registries);
  provide(
    IMAGES,
    () =>
      new ContainerdImages({
        client: resolve(CONTAINERD),
        registries,
        maxDownloads: flags.maxDownloads,
        maxUploads: flags.maxUploads,
        space: resolve(FREE_SPACE),
        clock,
        log,
      }),
  );
  provide(TRUST, () => {
    const scanner = new ImageScanner(({ image, name }, signal) =>
      ports.listPackages(image, name, signal),
    );
    const hostPolicies =
      flags.imagePolicy === undefined ? [] : [{ of: 'this host', policy: flags.imagePolicy }];
    return new ImageTrust({
      local: new SignatureFiles(paths.signatures),
      remote: new RegistrySignatures(registries),
      isSignedBy,
      readKey: async (path) => String(await readUserFile(path)),
      runCommand: runPolicyCommand,
      scan: (candidate, policy, signal) => scanner.check(candidate, policy, signal),
      policies: () => [...clusterPolicy(ports.clusterImagePolicy()), ...hostPolicies],
    });
  });
}
