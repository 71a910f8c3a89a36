import type { ServiceSpecJson } from '../../../../shared/docker/api/service-spec.ts';
import type { BuiltImages } from '../../../../shared/git/protocol.ts';
import { BUILD_INPUTS_LABEL, STACK_IMAGE_LABEL } from '../../../../shared/labels/names.ts';
import type { BuildOptions } from '../../../build/build-options.ts';
import type { ServiceBuilder } from '../../../build/io/service-builder.ts';
import type { LoadedStack } from '../../load/load.ts';
import { contentVersion } from '../../secrets/io/content-version.ts';
import { buildInputs } from './build-inputs.ts';

type Target = Pick<LoadedStack, 'stack' | 'specs' | 'checkout' | 'commit' | 'buildsAll'>;

const imageOf = ({ Labels }: ServiceSpecJson) => Labels?.[STACK_IMAGE_LABEL] ?? '';

/**
 * Keeps the running image of a Git checkout's build if its inputs have not changed. Each manager and each scope has its own
 * build cache, so another build of the same commit would produce another image, and restart the tasks.
 */
export class BuildReuse {
  /** The images of this deployment. */
  readonly images: Record<string, string> = {};
  /** The value of `BUILD_INPUTS_LABEL` for each of those images. */
  readonly labels = new Map<string, string>();
  readonly #fromGit: BuiltImages;

  /** `fromGit` has the images of the last commit that the cluster has deployed. */
  constructor(fromGit: BuiltImages) {
    this.#fromGit = fromGit;
  }

  around(build: ServiceBuilder, target: Target, isFromGit: boolean): ServiceBuilder {
    const { stack, specs, checkout, commit, buildsAll } = target;
    if (checkout === undefined) return build;
    const isRunning = (image: string) => specs.some((spec) => imageOf(spec) === image);
    return async (repositories, given, log) => {
      const options: BuildOptions = { ...given, isCommitted: checkout.isCommitted };
      const readInputs = () => buildInputs(options, { stack, root: checkout.root, commit });
      const { hash, usesCommit, hasOtherModes } = await readInputs();
      const users = repositories.map((repository) => usersOf(repository, specs));
      const keys = repositories.map((repository) => `${hash} ${repository}`);
      const unchangedImage = async (key: string, index: number): Promise<string[]> => {
        if (hash === undefined || buildsAll) return [];
        // The cluster removes the images that no service runs.
        const known = this.#fromGit[key];
        if (known !== undefined && isRunning(known)) return [known];
        // A user's base image can be a local one that has changed, so a user's build runs unless every commit would change it.
        return isFromGit || usesCommit ? labeledImage(users[index] ?? [], hash) : [];
      };
      const isComplete = (found: readonly string[]) => found.length === repositories.length;

      let images = (await Promise.all(keys.map(unchangedImage))).flat();
      if (isComplete(images))
        log?.write(`The inputs of ${repositories.join(', ')} have not changed\n`);
      // An image without the label was built with the modes of the checkout, and stays until its build changes.
      else if (hasOtherModes && users.flat().some(({ Labels }) => !Labels?.[BUILD_INPUTS_LABEL]))
        images = (await build(repositories, given, log)).filter(isRunning);
      if (!isComplete(images)) images = await build(repositories, options, log);

      for (const [index, key] of hash === undefined ? [] : keys.entries())
        this.images[key] = images[index] ?? '';
      const added = images.filter((image) => !isRunning(image));
      // A user can edit a file during the build, whose inputs are then unknown.
      const isEdited = added.length > 0 && !isFromGit && (await readInputs()).hash !== hash;
      for (const image of added)
        this.labels.set(image, await labelOf(isEdited ? undefined : hash, image));
      return images;
    };
  }
}

/** Returns the image of the first service whose label has these inputs, if there is one. */
async function labeledImage(specs: readonly ServiceSpecJson[], inputs: string): Promise<string[]> {
  for (const spec of specs) {
    const label = spec.Labels?.[BUILD_INPUTS_LABEL];
    if (label && label === (await labelOf(inputs, imageOf(spec)))) return [imageOf(spec)];
  }
  return [];
}

/** Returns the services that run an image of a repository. An operator's images have only its last component. */
function usersOf(repository: string, specs: readonly ServiceSpecJson[]): ServiceSpecJson[] {
  return specs.filter((spec) => `/${imageOf(spec)}`.includes(`/${repository.split('/').at(-1)}:`));
}

/** Viewers can read labels, and the inputs include secrets, so this hash is a slow one. */
function labelOf(inputs: string | undefined, image: string): Promise<string> {
  return contentVersion(image, '', Buffer.from(inputs ?? 'unknown'));
}
