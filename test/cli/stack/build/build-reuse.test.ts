import test, { type ExecutionContext } from 'ava';
import { type BuildOptions, buildOptions } from '../../../../cli/build/build-options.ts';
import { filesToSend } from '../../../../cli/build/io/context-files.ts';
import { checkoutOf } from '../../../../cli/files/io/checkout.ts';
import { BuildReuse } from '../../../../cli/stack/build/io/build-reuse.ts';
import type { ServiceSpecJson } from '../../../../shared/docker/api/service-spec.ts';
import type { BuiltImages } from '../../../../shared/git/protocol.ts';
import { BUILD_INPUTS_LABEL, STACK_IMAGE_LABEL } from '../../../../shared/labels/names.ts';
import { shortHash } from '../../../../shared/text/short-hash.ts';
import { gitRepository } from '../../../support/git-clone.ts';

type Deployed = Readonly<{ image: string; label: string | undefined; fromGit: BuiltImages }>;
type Options = Readonly<{
  after?: Deployed;
  isFromGit?: boolean;
  usesCommit?: boolean;
  buildsAll?: boolean;
  duringBuild?: () => void;
}>;

const repository = (t: ExecutionContext) =>
  gitRepository(t, 'shop', { 'web/Dockerfile': 'FROM scratch', 'web/page': '1' });

/** Returns an image that depends on the arguments and on the files with their modes. */
async function imageOf(cache: string, options: BuildOptions): Promise<string> {
  const files = Array.from(await filesToSend(options.directory, undefined, options), (file) => [
    file.entry[2],
    Buffer.concat([...file.content]).toString(),
  ]);
  return `${cache}shop-web:${shortHash(JSON.stringify([options.args, files]))}`;
}

async function deploy(directory: string, options: Options = {}): Promise<Deployed> {
  const { after, isFromGit = false, usesCommit = false, buildsAll = false } = options;
  const checkout = checkoutOf(directory);
  const commit = usesCommit ? checkout?.commit : undefined;
  const Labels = {
    [STACK_IMAGE_LABEL]: after?.image ?? '',
    [BUILD_INPUTS_LABEL]: after?.label ?? '',
  };
  const specs: ServiceSpecJson[] = [{ Name: 'shop_web', Mode: {}, TaskTemplate: {}, Labels }];
  const reuse = new BuildReuse(after?.fromGit ?? {});
  const build = reuse.around(
    async (_, given) => {
      options.duringBuild?.();
      return [await imageOf(isFromGit ? 'scope.invalid/1/' : '', given)];
    },
    { stack: 'shop', specs, checkout, commit, buildsAll },
    isFromGit,
  );
  const args = commit ? { 'build-arg': [`REVISION=${commit}`] } : {};
  const [image = ''] = await build(['shop-web'], buildOptions(`${directory}/web`, args));
  const label = reuse.labels.get(image) ?? after?.label;
  return { image, label, fromGit: isFromGit ? reuse.images : {} };
}

test('a clone and a deployment from Git keep the image that the other has built', async (t) => {
  const { directory, clone, commit } = repository(t);
  const ofGit = await deploy(directory, { isFromGit: true });
  const ofUser = await deploy(clone('077'));
  t.not(ofUser.image, ofGit.image);
  t.is((await deploy(clone('002'), { after: ofUser })).image, ofUser.image);
  t.is((await deploy(clone('002'), { after: ofGit })).image, ofGit.image);
  t.is((await deploy(directory, { after: ofGit, buildsAll: true })).image, ofUser.image);
  t.is((await deploy(directory, { after: ofUser, isFromGit: true })).image, ofUser.image);
  commit({ 'web/page': '2' });
  t.not((await deploy(directory, { after: ofUser, isFromGit: true })).image, ofUser.image);
  t.not((await deploy(directory, { after: ofGit })).image, ofGit.image);
});

test('the hash of a commit alone causes no build', async (t) => {
  for (const isFromGit of [false, true]) {
    const { directory, commit } = repository(t);
    const after = await deploy(directory, { isFromGit, usesCommit: true });
    commit({ README: 'A shop' });
    t.is((await deploy(directory, { after, isFromGit, usesCommit: true })).image, after.image);
    commit({ 'web/page': '2' });
    t.not((await deploy(directory, { after, isFromGit, usesCommit: true })).image, after.image);
  }
});

test('an image that 0.7.0 has built with the modes of a clone stays', async (t) => {
  const { clone, commit } = repository(t);
  const laptop = clone('002');
  const image = await imageOf('', buildOptions(`${laptop}/web`, {}));
  const after = { image, label: undefined, fromGit: {} };
  t.not((await deploy(laptop)).image, image);
  t.deepEqual(await deploy(laptop, { after }), after);
  commit({ 'web/page': '2' });
  t.is((await deploy(clone('002'), { after })).image, (await deploy(clone('077'))).image);
});

test('an image whose files were edited during its build stands for no commit', async (t) => {
  const { directory, clone, shell } = repository(t);
  const after = await deploy(directory, { duringBuild: () => shell('echo 2 >web/page') });
  t.not((await deploy(clone('022'), { after, isFromGit: true })).image, after.image);
});
