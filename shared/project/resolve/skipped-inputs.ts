import type { ServiceSpecJson } from '../../docker/api/service-spec.ts';
import { withoutDigest } from '../../docker/reference.ts';
import type { Finding } from '../plan/findings.ts';
import type { SkippedInput } from '../verdict/inputs.ts';
import type { ConvertedStack } from './converter.ts';
import type { ImageChoice } from './image-choice.ts';
import type { Shipment } from './shipments.ts';

const HOLDS = { data: 'an upgrade can convert data', policy: 'the pull policy keeps it' };

/** How the user of a client logs in to a registry, and how they deploy without a lookup. */
export type ImageRemedies = Readonly<{ login: string; withoutLookup: string }>;

const CLI_REMEDIES: ImageRemedies = {
  login: ', and run "shoal login" if it needs a login',
  withoutLookup: 'use --pull missing, or set pull_policy: missing',
};

/**
 * Returns the inputs of a converted stack that its deployment does not bring up to date. `starting` are the services
 * that get new tasks, and `ofBinds` are the findings of `planBinds`.
 */
export function skippedInputsOf(
  { images }: Pick<ConvertedStack, 'images'>,
  starting: ReadonlySet<string>,
  ofBinds: readonly Finding[] = [],
): SkippedInput[] {
  return [
    ...[...images].flatMap(
      ([service, choice]) =>
        skippedImage(service, choice, starting.has(service), CLI_REMEDIES) ?? [],
    ),
    ...ofBinds.flatMap(skippedFiles),
  ];
}

/** Returns the links that the services do not get, because the links leave their bind's source. */
export function skippedLinksOf(
  shipments: readonly Shipment[],
  services: readonly ServiceSpecJson[],
): SkippedInput[] {
  return shipments.flatMap(({ source, secret, omittedLinks = [] }) => {
    if (omittedLinks.length === 0) return [];
    const name = firstOf(omittedLinks.map((path) => `${source}/${path}`));
    const reason = `a link that leaves ${source} is not shipped`;
    return services
      .filter(({ TaskTemplate }) =>
        TaskTemplate.ContainerSpec?.Secrets?.some(({ SecretName }) => SecretName === secret),
      )
      .map(
        ({ Name }): SkippedInput => ({ service: Name, kind: 'file', name, result: 'held', reason }),
      );
  });
}

/** Names the first file, and counts the others. */
function firstOf([first = '', ...others]: readonly string[]): string {
  return others.length === 0 ? first : `${first} and ${others.length} more`;
}

/** A conflict without a choice, and an unshipped bind that is not kept, are omitted because `planBinds` refuses them. */
function skippedFiles(finding: Finding): SkippedInput[] {
  const held = (services: readonly string[], name: string, reason: string) =>
    services.map((service) => ({ service, kind: 'file', name, result: 'held', reason }) as const);
  if (finding.code === 'unchecked' && finding.check === 'bind-conflicts') {
    const { service, source: name, reason } = finding;
    return [{ service, kind: 'file', name, result: 'unchecked', reason }];
  }
  if (finding.code === 'bind-unshipped' && finding.isKept)
    return held(
      finding.services,
      finding.source,
      `the deployed version is kept: ${finding.reason}`,
    );
  if (finding.code !== 'bind-conflict' || finding.choice !== 'keep') return [];
  const name = firstOf(finding.files);
  return held(finding.services, name, `the tasks' version on ${finding.nodes.join(', ')} is kept`);
}

/** A failed lookup refuses a deployment that starts tasks, because these would run an old image with the new settings. */
export function skippedImage(
  service: string,
  { image, heldBy, problem, isRequired, usesCopy, unavailable }: ImageChoice,
  startsTasks: boolean,
  { login, withoutLookup }: ImageRemedies,
): SkippedInput | undefined {
  const input = { service, kind: 'image', name: withoutDigest(image.name) } as const;
  if (heldBy) return { ...input, result: 'held', reason: HOLDS[heldBy] };
  if (unavailable !== undefined) {
    const reason = `no node has it, and its lookup has failed: ${unavailable}. Check the image's name and its registry${login}. If only other nodes can pull the image, ${withoutLookup}`;
    return { ...input, result: 'not-applied', reason };
  }
  if (problem === undefined) return undefined;
  if (!isRequired && !(startsTasks && usesCopy))
    return { ...input, result: 'unchecked', reason: problem };
  const reason = `${problem}. Deploy again when the registry is available${login}. To deploy with the image that the cluster has, ${withoutLookup}`;
  return { ...input, result: 'not-applied', reason };
}
