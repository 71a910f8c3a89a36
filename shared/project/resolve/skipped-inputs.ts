import { withoutDigest } from '../../docker/reference.ts';
import type { SkippedInput } from '../verdict/inputs.ts';
import type { ConvertedStack } from './converter.ts';
import type { ImageChoice } from './image-choice.ts';

const HOLDS = { data: 'an upgrade can convert data', policy: 'the pull policy keeps it' };

/** Returns the inputs of a converted stack that its deployment does not bring up to date. */
export function skippedInputsOf({ images }: Pick<ConvertedStack, 'images'>): SkippedInput[] {
  return [...images].flatMap(([service, choice]) => skippedImage(service, choice) ?? []);
}

function skippedImage(
  service: string,
  { image, heldBy, problem, isRequired }: ImageChoice,
): SkippedInput | undefined {
  const input = { service, kind: 'image', name: withoutDigest(image.name) } as const;
  if (heldBy) return { ...input, result: 'held', reason: HOLDS[heldBy] };
  if (problem === undefined) return undefined;
  if (!isRequired) return { ...input, result: 'unchecked', reason: problem };
  const reason = `${problem}. Deploy again when the registry is available, and add --with-registry-auth if it needs a login. To deploy with the image that the cluster has, use --pull missing`;
  return { ...input, result: 'not-applied', reason };
}
